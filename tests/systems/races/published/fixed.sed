# Switches Cargo.toml and Cargo.lock to the fixed releases.
/^crossbeam-channel = /s/=0.5.14/=0.5.15/
/^crossbeam-deque = /s/=0.8.0/=0.8.1/
/^crossbeam-queue = /s/=0.2.3/=0.3.0/
/^futures = /s/=0.1.17/=0.1.18/
/^oneshot = /s/=0.1.10/=0.1.11/
/^spin = /s/=0.9.2/=0.9.3/
/^tokio = /s/=1.13.0/=1.13.1/
# spin 0.9.3 is yanked too, so cargo takes it only from the lock file.
/^name = "spin"/,/^checksum/{
s/0.9.2/0.9.3/
s/^checksum.*/checksum = "c530c2b0d0bf8b69304b39fe2001993e267461948b890cd037d8ad4293fa1a0d"/
}
