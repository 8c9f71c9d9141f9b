//! Named points where tests and operators make things go wrong.
//!
//! The registry hangs on the node, not on the process: many nodes share a process when simulated.
//! A crate declares its points as constants (`const BEFORE_SYNC: InjectionPoint = InjectionPoint::new("log_before_sync", "...")`) and
//! registers them at start so that the list is complete. Names are `area_step_condition`.
//!
//! | the code at the point | passes it with | what it can be made to do |
//! |---|---|---|
//! | can fail | [`Injections::check`] | fail, panic |
//! | can also wait | [`Injections::pass`] | the same, be late, wait for a message |
//! | does something of its own | [`Injections::enter`] | go by parameters and messages, publish values |
//!
//! Cost of passing a point while nothing is enabled on the node: one relaxed atomic load.

mod action;
mod aliases;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use cql_suggest::did_you_mean;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use crate::deadline::{Deadline, DeadlinePassed};
use aliases::declared_name;

pub use action::{Action, SETTINGS, Times, read_settings};
pub use aliases::{ALIASES, names};

/// A place in the code where something can be made to happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct InjectionPoint {
    /// `area_step_condition`.
    pub name: &'static str,
    /// What happens here, for the list.
    pub doc: &'static str,
}

impl InjectionPoint {
    /// A point, for a constant.
    #[must_use]
    pub const fn new(name: &'static str, doc: &'static str) -> Self {
        Self { name, doc }
    }
}

/// Parameters of an enabled point.
pub type Parameters = BTreeMap<String, String>;

/// The point did what it was enabled for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("injected error `{point}`")]
pub struct Injected {
    /// The point's name.
    pub point: &'static str,
}

/// Nobody registered a point of that name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no injection point `{name}`; {}", self.hint())]
pub struct UnknownPoint {
    /// The name that nobody registered.
    pub name: String,
    /// The point that was probably meant.
    pub similar: Option<&'static str>,
}

impl UnknownPoint {
    fn hint(&self) -> String {
        match self.similar {
            Some(similar) => format!("did you mean `{similar}`?"),
            None => "GET /v2/error_injection/points lists those of a running node".to_owned(),
        }
    }
}

/// A point as listed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PointState {
    /// The point.
    pub point: InjectionPoint,
    /// The name by which it was enabled, if it is; a renamed point has two.
    pub enabled_as: Option<String>,
    /// Its effect, if enabled.
    pub action: Option<Action>,
    /// Activations while it was enabled, since the node started.
    pub hits: u64,
    /// Parameters, if enabled: those that it was enabled with, and those that the code has set.
    pub parameters: Parameters,
}

/// Who else takes a message that an activation takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Messages {
    /// Everybody: one message lets all go on who wait, and those who come later.
    Shared,
    /// Nobody: one message lets one activation go on. Shared messages do not count here, nor these there.
    Own,
}

/// The registry of a node; a clone is the same registry.
#[derive(Clone, Default)]
pub struct Injections {
    registry: Arc<Registry>,
}

#[derive(Default)]
struct Registry {
    /// How many points are enabled.
    armed: AtomicUsize,
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    known: BTreeSet<InjectionPoint>,
    /// By name: those of a start are enabled before anybody has registered them.
    enabled: BTreeMap<String, Enabled>,
    hits: BTreeMap<&'static str, u64>,
    /// How often any point was enabled.
    generations: u64,
}

struct Enabled {
    /// As the caller gave it.
    name: String,
    /// Which of all generations this is, so that a waiter notices that his is over.
    number: u64,
    action: Action,
    times: Times,
    /// The one activation that it was enabled for has begun.
    entered: bool,
    parameters: Parameters,
    /// Since it was enabled.
    messages: u64,
    /// Those that activations took for themselves.
    taken: u64,
}

impl Injections {
    /// How long a point that was enabled for it waits for its message.
    pub const MESSAGE_TIMEOUT: Duration = Duration::from_secs(300);

    /// Nothing registered, nothing enabled.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes points known, so that they can be listed and enabled.
    pub fn register(&self, points: &[InjectionPoint]) {
        self.registry.lock().known.extend(points);
    }

    /// Enables a point, replacing what it was enabled for; its waiters resume.
    ///
    /// # Errors
    /// [`UnknownPoint`] if nobody registered it.
    pub fn enable(
        &self,
        name: &str,
        action: Action,
        times: Times,
        parameters: Parameters,
    ) -> Result<(), UnknownPoint> {
        self.registry.lock().point(name)?;
        self.registry.enable(name, action, times, parameters);
        Ok(())
    }

    /// As [`Injections::enable`], before the part of the node that has the point has started and registered it.
    /// When all have, [`Injections::unregistered`] tells which names were wrong.
    pub fn enable_early(&self, name: &str, action: Action, times: Times, parameters: Parameters) {
        self.registry.enable(name, action, times, parameters);
    }

    /// As [`Injections::enable`], until the guard is dropped: a test that fails leaves nothing enabled behind.
    ///
    /// # Errors
    /// [`UnknownPoint`] if nobody registered it.
    pub fn enable_within(
        &self,
        name: &str,
        action: Action,
        times: Times,
        parameters: Parameters,
    ) -> Result<Scope, UnknownPoint> {
        self.registry.lock().point(name)?;
        Ok(Scope {
            number: self.registry.enable(name, action, times, parameters),
            registry: Arc::clone(&self.registry),
        })
    }

    /// Points that are enabled and that nobody has registered.
    #[must_use]
    pub fn unregistered(&self) -> Vec<UnknownPoint> {
        let state = self.registry.lock();
        let names = state.enabled.keys();
        names.filter_map(|name| state.point(name).err()).collect()
    }

    /// Disables a point; its waiters resume. Fine if it was not enabled.
    ///
    /// # Errors
    /// [`UnknownPoint`] if nobody registered it.
    pub fn disable(&self, name: &str) -> Result<(), UnknownPoint> {
        let name = declared_name(name);
        self.registry.lock().point(name)?;
        self.registry.disable(|enabled, _| enabled == name);
        Ok(())
    }

    /// Disables all points; their waiters resume.
    pub fn disable_all(&self) {
        self.registry.disable(|_, _| true);
    }

    /// Sends a message to those who wait at a point, and to those who will as long as it is enabled. If it is not,
    /// nobody gets it.
    ///
    /// # Errors
    /// [`UnknownPoint`] if nobody registered it.
    pub fn message(&self, name: &str) -> Result<(), UnknownPoint> {
        let name = declared_name(name);
        let mut state = self.registry.lock();
        state.point(name)?;
        if let Some(enabled) = state.enabled.get_mut(name) {
            enabled.messages += 1;
        }
        drop(state);
        self.registry.changed.notify_waiters();
        tracing::debug!(point = name, "message sent to injection point");
        Ok(())
    }

    /// All points, by name.
    #[must_use]
    pub fn list(&self) -> Vec<PointState> {
        let state = self.registry.lock();
        state.known.iter().map(|point| state.of(*point)).collect()
    }

    /// One point, by name.
    ///
    /// # Errors
    /// [`UnknownPoint`] if nobody registered it.
    pub fn state(&self, name: &str) -> Result<PointState, UnknownPoint> {
        let state = self.registry.lock();
        Ok(state.of(state.point(name)?))
    }

    /// Whether a point is enabled, without passing it: for code that must know before it can wait.
    #[must_use]
    pub fn is_enabled(&self, point: InjectionPoint) -> bool {
        self.registry.armed.load(Ordering::Relaxed) > 0
            && self.registry.lock().enabled.contains_key(point.name)
    }

    /// Activations of a point while it was enabled.
    #[must_use]
    pub fn hits(&self, point: InjectionPoint) -> u64 {
        self.registry.lock().of(point).hits
    }

    /// Waits until a point was passed at least `times` while enabled: "the code is there now".
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn reached(&self, point: InjectionPoint, times: u64) {
        self.registry.until(|| self.hits(point) >= times).await;
    }

    /// Passes a point where the code cannot wait.
    ///
    /// # Errors
    /// [`Injected`] if enabled to fail.
    ///
    /// # Panics
    /// If enabled to panic.
    pub fn check(&self, point: InjectionPoint) -> Result<(), Injected> {
        let Some(activation) = self.enter(point) else {
            return Ok(());
        };
        match activation.action {
            Action::Fail => Err(activation.injected()),
            Action::Panic => panic!("injected panic `{}`", point.name),
            Action::Delay(_) | Action::AwaitMessage | Action::AwaitOwnMessage | Action::Custom => {
                Ok(())
            }
        }
    }

    /// Passes a point where the code can wait.
    ///
    /// # Errors
    /// [`Injected`] if enabled to fail, or if no message came in time.
    ///
    /// # Panics
    /// If enabled to panic.
    ///
    /// # Cancel safety
    /// Safe; the activation counts.
    pub async fn pass(&self, point: InjectionPoint) -> Result<(), Injected> {
        match self.enter(point) {
            None => Ok(()),
            // On the heap, so that no caller carries timers for a point that is off.
            Some(activation) => Box::pin(self.act(point, activation)).await,
        }
    }

    async fn act(&self, point: InjectionPoint, mut activation: Activation) -> Result<(), Injected> {
        let messages = match activation.action {
            Action::Custom => return Ok(()),
            Action::Fail => return Err(activation.injected()),
            Action::Panic => panic!("injected panic `{}`", point.name),
            Action::Delay(delay) => {
                let disabled = self.registry.until(|| activation.is_over());
                // Most often nobody disables it, and the time is over.
                let _ = Deadline::after(delay).run(disabled).await;
                return Ok(());
            }
            Action::AwaitMessage => Messages::Shared,
            Action::AwaitOwnMessage => Messages::Own,
        };
        let deadline = Deadline::after(Self::MESSAGE_TIMEOUT);
        let waited = activation.wait_for_message(messages, deadline).await;
        waited.map_err(|DeadlinePassed| activation.injected())
    }

    /// Passes a point whose code does something of its own there, whatever action the point was enabled for.
    /// `None` if it is not enabled, or not for this activation.
    #[must_use]
    pub fn enter(&self, point: InjectionPoint) -> Option<Activation> {
        if self.registry.armed.load(Ordering::Relaxed) == 0 {
            return None;
        }
        let mut state = self.registry.lock();
        let enabled = state.enabled.get_mut(point.name)?;
        let acts = match &mut enabled.times {
            Times::Always => true,
            Times::Once { skip: 0 } => !std::mem::replace(&mut enabled.entered, true),
            Times::Once { skip } => {
                *skip -= 1;
                false
            }
        };
        let activation = acts.then(|| Activation {
            registry: Arc::clone(&self.registry),
            point,
            number: enabled.number,
            action: enabled.action,
            times: enabled.times,
            parameters: enabled.parameters.clone(),
            taken: 0,
        });
        *state.hits.entry(point.name).or_default() += 1;
        drop(state);
        self.registry.changed.notify_waiters();
        if acts {
            tracing::debug!(point = point.name, "injection point triggered");
        }
        activation
    }
}

impl fmt::Debug for Injections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.registry.lock();
        f.debug_struct("Injections")
            .field("enabled", &state.enabled.keys().collect::<Vec<_>>())
            .finish()
    }
}

/// An activation of an enabled point, until it is dropped; then a point that was enabled for one activation is disabled.
#[must_use = "the activation ends when this is dropped"]
pub struct Activation {
    registry: Arc<Registry>,
    point: InjectionPoint,
    number: u64,
    action: Action,
    times: Times,
    parameters: Parameters,
    /// Shared messages that this activation took.
    taken: u64,
}

impl Activation {
    /// A parameter that the point was enabled with.
    #[must_use]
    pub fn get(&self, parameter: &str) -> Option<&str> {
        self.parameters.get(parameter).map(String::as_str)
    }

    /// Publishes a value among the parameters of the point, for whoever enabled it. It is gone when the point is disabled.
    pub fn set(&self, parameter: &str, value: impl Into<String>) {
        let mut state = self.registry.lock();
        if let Some(enabled) = state.enabled_for(self) {
            enabled
                .parameters
                .insert(parameter.to_owned(), value.into());
        }
    }

    /// Takes a message if there is one. Once the point is disabled the answer is yes for ever, so that no loop goes on.
    pub fn poll_for_message(&mut self, messages: Messages) -> bool {
        let mut state = self.registry.lock();
        let Some(enabled) = state.enabled_for(self) else {
            return true;
        };
        let taken = match messages {
            Messages::Shared => &mut self.taken,
            Messages::Own => &mut enabled.taken,
        };
        let is_there = *taken < enabled.messages;
        *taken += u64::from(is_there);
        is_there
    }

    /// Waits until there is a message, and takes it, or until the point is disabled.
    ///
    /// # Errors
    /// [`DeadlinePassed`]; the log names the point.
    ///
    /// # Cancel safety
    /// Safe; no message is lost.
    pub async fn wait_for_message(
        &mut self,
        messages: Messages,
        deadline: Deadline,
    ) -> Result<(), DeadlinePassed> {
        let (registry, point) = (Arc::clone(&self.registry), self.point.name);
        tracing::debug!(point, "injection point waiting for a message");
        let message = registry.until(|| self.poll_for_message(messages));
        let waited = deadline.run(message).await;
        waited.inspect_err(|_| {
            tracing::warn!(point, "injection point timed out waiting for a message")
        })
    }

    fn injected(&self) -> Injected {
        Injected {
            point: self.point.name,
        }
    }

    /// Whether the point was disabled, or enabled again.
    fn is_over(&self) -> bool {
        self.registry.lock().enabled_for(self).is_none()
    }
}

impl Drop for Activation {
    fn drop(&mut self) {
        if self.times != Times::Always {
            self.registry.disable(|_, number| number == self.number);
        }
    }
}

impl fmt::Debug for Activation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Passing")
            .field("point", &self.point.name)
            .field("parameters", &self.parameters)
            .finish_non_exhaustive()
    }
}

/// Keeps a point enabled until it is dropped.
#[must_use = "the point is disabled when this is dropped"]
pub struct Scope {
    registry: Arc<Registry>,
    number: u64,
}

impl Drop for Scope {
    fn drop(&mut self) {
        self.registry.disable(|_, number| number == self.number);
    }
}

impl fmt::Debug for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scope").finish_non_exhaustive()
    }
}

impl Registry {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Enables a point and answers with the number of this enabling.
    fn enable(&self, name: &str, action: Action, times: Times, parameters: Parameters) -> u64 {
        let mut state = self.lock();
        state.generations += 1;
        let number = state.generations;
        let enabled = Enabled {
            name: name.to_owned(),
            number,
            action,
            times,
            entered: false,
            parameters,
            messages: 0,
            taken: 0,
        };
        state
            .enabled
            .insert(declared_name(name).to_owned(), enabled);
        self.armed.store(state.enabled.len(), Ordering::Release);
        drop(state);
        // Whoever waits there waits for messages to the one before.
        self.changed.notify_waiters();
        tracing::debug!(point = name, ?action, "injection point enabled");
        number
    }

    /// Disables the points that `selected` picks by name and number of enabling.
    fn disable(&self, selected: impl Fn(&str, u64) -> bool) {
        let mut state = self.lock();
        let disabled = state
            .enabled
            .extract_if(.., |name, enabled| selected(name, enabled.number));
        let disabled: Vec<String> = disabled.map(|(name, _)| name).collect();
        self.armed.store(state.enabled.len(), Ordering::Release);
        drop(state);
        self.changed.notify_waiters();
        for point in disabled {
            tracing::debug!(%point, "injection point disabled");
        }
    }

    /// Waits until something is so, which is looked at after every change.
    async fn until(&self, mut condition: impl FnMut() -> bool) {
        loop {
            let changed = self.changed.notified();
            if condition() {
                return;
            }
            changed.await;
        }
    }
}

impl State {
    fn point(&self, name: &str) -> Result<InjectionPoint, UnknownPoint> {
        let name = declared_name(name);
        let found = self.known.iter().find(|point| point.name == name);
        found.copied().ok_or_else(|| UnknownPoint {
            name: name.to_owned(),
            similar: did_you_mean(name, self.known.iter().map(|point| point.name)),
        })
    }

    fn of(&self, point: InjectionPoint) -> PointState {
        let enabled = self.enabled.get(point.name);
        PointState {
            point,
            enabled_as: enabled.map(|enabled| enabled.name.clone()),
            action: enabled.map(|enabled| enabled.action),
            hits: self.hits.get(point.name).copied().unwrap_or(0),
            parameters: enabled
                .map(|enabled| enabled.parameters.clone())
                .unwrap_or_default(),
        }
    }

    /// What an activation passes, as long as that is enabled.
    fn enabled_for(&mut self, activation: &Activation) -> Option<&mut Enabled> {
        let enabled = self.enabled.get_mut(activation.point.name)?;
        (enabled.number == activation.number).then_some(enabled)
    }
}
