# Switches Cargo.toml to the fixed releases. None is yanked, so cargo updates Cargo.lock itself.
/^async-task = /s/=4.7.1/=4.8.0/
/^flume = /s/=0.10.14/=0.11.0/
/^futures = /s/=0.1.23/=0.1.24/
/^parking_lot = /s/=0.7.0/=0.7.1/
/^tokio = /s/=0.3.5/=0.3.6/
