//! The memory limit of the process's control group, in cgroup v1 and v2.

use std::path::{Component, Path};

/// One version of cgroups.
struct Hierarchy {
    /// The controller that its line in `/proc/self/cgroup` names; v2 names none.
    controller: &'static str,
    file_system: &'static str,
    usual_mount: &'static str,
    /// Files with a limit, and the word before it if they hold several numbers.
    limits: [(&'static str, &'static str); 2],
}

const HIERARCHIES: [Hierarchy; 2] = [
    Hierarchy {
        controller: "",
        file_system: "cgroup2",
        usual_mount: "/sys/fs/cgroup",
        limits: [("memory.max", ""), ("memory.high", "")],
    },
    Hierarchy {
        controller: "memory",
        file_system: "cgroup",
        usual_mount: "/sys/fs/cgroup/memory",
        // The second covers the groups above a container, which it cannot see.
        limits: [
            ("memory.limit_in_bytes", ""),
            ("memory.stat", "hierarchical_memory_limit"),
        ],
    },
];

/// The least limit of the process's group and of those above it, in bytes. `read` gives the text of a file.
#[must_use]
pub fn cgroup_memory_limit(read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    let mounts = read(Path::new("/proc/self/mountinfo")).unwrap_or_default();
    let mut limits = Vec::new();
    for hierarchy in &HIERARCHIES {
        let group = Path::new(hierarchy.group(&groups).unwrap_or("/"));
        let mounts = mounts.lines().filter_map(|line| hierarchy.mount(line));
        for (root, mount) in mounts.chain([("/", hierarchy.usual_mount)]) {
            // A group outside of the process's namespace is written with `..`.
            let is_inside =
                |path: &&Path| !path.components().any(|part| part == Component::ParentDir);
            let below = group.strip_prefix(root).ok().filter(is_inside);
            for folder in below.unwrap_or(Path::new("")).ancestors() {
                limits.extend(hierarchy.limits.iter().filter_map(|(file, word)| {
                    let text = read(&Path::new(mount).join(folder).join(file))?;
                    // The word `max` is no number, which is right: there is no limit.
                    text.lines()
                        .find_map(|line| line.strip_prefix(word)?.trim().parse::<u64>().ok())
                }));
            }
        }
    }
    limits.into_iter().min()
}

impl Hierarchy {
    /// The process's group, of lines such as `4:cpu,memory:/system.slice/messina.service`.
    fn group<'t>(&self, groups: &'t str) -> Option<&'t str> {
        groups.lines().find_map(|line| {
            let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
            self.is_among(controllers).then_some(group)
        })
    }

    /// The group that a line of `mountinfo` mounts, and where.
    fn mount<'t>(&self, line: &'t str) -> Option<(&'t str, &'t str)> {
        let (place, kind) = line.split_once(" - ")?;
        let (mut place, mut kind) = (place.split(' ').skip(3), kind.split(' '));
        let is_ours = kind.next()? == self.file_system
            && (self.controller.is_empty() || self.is_among(kind.nth(1)?));
        is_ours.then_some((place.next()?, place.next()?))
    }

    fn is_among(&self, controllers: &str) -> bool {
        controllers.split(',').any(|name| name == self.controller)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::container("0::/", "", &[("/sys/fs/cgroup/memory.max", "7\n")], Some(7))]
    #[case::no_limit("0::/a", "", &[("/sys/fs/cgroup/a/memory.max", "max\n")], None)]
    #[case::systemd("0::/a/b/c", "", &[("/sys/fs/cgroup/a/b/c/memory.max", "9"), ("/sys/fs/cgroup/a/b/memory.max", "max"), ("/sys/fs/cgroup/a/memory.max", "7"), ("/sys/fs/cgroup/z/memory.max", "1")], Some(7))]
    #[case::throttled("0::/a", "", &[("/sys/fs/cgroup/a/memory.max", "9"), ("/sys/fs/cgroup/a/memory.high", "7")], Some(7))]
    #[case::v1("5:cpu:/z\n4:memory:/a:b\n0::/", "", &[("/sys/fs/cgroup/memory/a:b/memory.limit_in_bytes", "7"), ("/sys/fs/cgroup/memory/z/memory.limit_in_bytes", "1"), ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712")], Some(7))]
    #[case::v1_container("4:memory:/pods/a", "", &[("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9"), ("/sys/fs/cgroup/memory/memory.stat", "cache 1\nhierarchical_memory_limit 7\n")], Some(7))]
    #[case::mounted_elsewhere("4:cpu,memory:/pods/a", "40 36 0:36 /pods /cg rw shared:1 - cgroup cgroup rw,cpu,memory", &[("/cg/a/memory.limit_in_bytes", "7")], Some(7))]
    fn the_least_limit_on_the_way_up_counts(
        #[case] groups: &str,
        #[case] mounts: &str,
        #[case] files: &[(&str, &str)],
        #[case] expected: Option<u64>,
    ) {
        let own = [
            ("/proc/self/cgroup", groups),
            ("/proc/self/mountinfo", mounts),
        ];
        let read = |path: &Path| {
            let found = files
                .iter()
                .chain(&own)
                .find(|(name, _)| path == Path::new(name));
            found.map(|(_, text)| (*text).to_owned())
        };
        assert_eq!(cgroup_memory_limit(&read), expected);
    }
}
