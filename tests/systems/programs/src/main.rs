//! The ticket server as a program: `tickets ADDRESS MODE [CONFIGURATION]`.

#[cfg(target_os = "linux")]
#[tokio::main]
async fn main() -> std::io::Result<()> {
    use programs::{NEXT, durable, in_memory, load, serve, store, with_statics};
    use std::io::{Write as _, stdout};
    use std::sync::atomic::Ordering::SeqCst;
    use std::time::Duration;
    use tokio::signal::unix::{SignalKind, signal};

    tracing_subscriber::fmt().init();
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let address = arguments[0].parse().map_err(std::io::Error::other)?;
    let folder = std::env::current_dir()?;
    let greeting = arguments.get(2).map(std::fs::read_to_string).transpose()?;
    writeln!(stdout(), "{} on {address}", greeting.as_deref().unwrap_or("listening"))?;
    match &*arguments[1] {
        "memory" => serve(address, folder, in_memory()).await,
        "durable" => serve(address, folder, durable()).await,
        "statics" => serve(address, folder, with_statics()).await,
        // It saves its counter only when it is asked to stop, and takes a moment for that.
        "graceful" => {
            let mut terminate = signal(SignalKind::terminate())?;
            NEXT.store(load(&folder)?, SeqCst);
            tokio::select! {
                result = serve(address, folder.clone(), in_memory()) => result?,
                _ = terminate.recv() => tokio::time::sleep(Duration::from_millis(200)).await,
            }
            store(&folder, NEXT.load(SeqCst))
        }
        "abort on sigterm" => {
            let mut terminate = signal(SignalKind::terminate())?;
            tokio::spawn(serve(address, folder, durable()));
            terminate.recv().await;
            std::process::abort()
        }
        // It waits for another thread without a system call.
        "handshake" => {
            std::thread::scope(|scope| {
                scope.spawn(|| {
                    (std::thread::sleep(Duration::from_millis(1)), NEXT.store(1, SeqCst))
                });
                while NEXT.load(SeqCst) == 0 {
                    std::hint::spin_loop();
                }
            });
            serve(address, folder, durable()).await
        }
        "spin" => loop {
            std::hint::spin_loop();
        },
        // It does not need these calls, but its verdict must not count.
        "unmodeled" => {
            let _failed = (std::fs::File::open("/dev/ptmx"), std::fs::read("/proc/net/arp"));
            serve(address, folder, durable()).await
        }
        #[cfg(target_arch = "x86_64")]
        "rdrand" => {
            (0..rdrand() % 1024).for_each(|_| std::thread::yield_now());
            serve(address, folder, durable()).await
        }
        mode => Err(std::io::Error::other(format!("no mode {mode}"))),
    }
}

/// Returns a number that no simulation can repeat.
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[expect(unsafe_code, reason = "there is no safe way to this instruction")]
fn rdrand() -> u64 {
    assert!(is_x86_feature_detected!("rdrand"));
    let mut number = 0;
    // SAFETY: the processor has the instruction.
    unsafe { std::arch::x86_64::_rdrand64_step(&mut number) };
    number
}

#[cfg(not(target_os = "linux"))]
fn main() {}
