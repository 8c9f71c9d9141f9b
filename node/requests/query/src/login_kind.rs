//! The kinds of login. Each has its own delay and queues, so that a slow identity provider holds up only its own users.

/// What a password is checked against.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LoginKind {
    Local,
    Directory,
    Token,
}

/// One value for each kind.
#[derive(Debug, Default)]
pub(crate) struct PerKind<T>(pub(crate) [T; 3]);

impl<T> PerKind<T> {
    pub(crate) fn get(&self, kind: LoginKind) -> &T {
        let [local, directory, token] = &self.0;
        match kind {
            LoginKind::Local => local,
            LoginKind::Directory => directory,
            LoginKind::Token => token,
        }
    }
}
