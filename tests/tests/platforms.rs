//! Lists as ignored each group of the workspace's tests that is not compiled for this platform.

/// Defines an ignored test for each group, unless the platform meets the condition.
macro_rules! placeholders {
    ($condition:meta, $reason:literal: $($group:ident)*) => {$(
        #[cfg(not($condition))]
        #[test]
        #[ignore = $reason]
        fn $group() {
            panic!($reason);
        }
    )*};
}

placeholders! {
    target_os = "linux", "needs Linux":
    async_services image_loading service_raw_calls service_wall_clock
}

placeholders! {
    all(target_os = "linux", target_env = "gnu", target_pointer_width = "64"),
    "needs Linux with glibc":
    kernel service_execution stores
}

placeholders! {
    all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"),
    "needs x86-64 Linux with glibc":
    awaits commands_on_every_subject guide_examples programs service_containers service_rdrand
    systems
}
