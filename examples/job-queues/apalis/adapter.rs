//! apalis on Redis, with a short heartbeat. Usage: adapter app | worker

#[path = "../kit/jobs.rs"]
mod jobs;

use std::{env, time::Duration};

use apalis::prelude::*;
use apalis_redis::{Config, RedisStorage};
use jobs::Job;

const SECOND: Duration = Duration::from_secs(1);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), BoxDynError> {
    let number = |name| env::var(name).ok().and_then(|value| value.parse::<u32>().ok());
    let config = Config::default()
        .heartbeat_interval(SECOND)
        .missed_heartbeats(3)
        .batch_size(number("BATCH_SIZE").unwrap_or(10) as usize)
        .idempotency_ttl(number("IDEMPOTENCY_TTL").map(|seconds| seconds * SECOND));
    let connection = apalis_redis::connect(env::var("REDIS_URL")?).await?;
    let mut storage = RedisStorage::<Job>::new(connection).with_config(config);

    if env::args().any(|argument| argument == "worker") {
        let worker = WorkerBuilder::new(env::var("TRIBUNAL_MACHINE")?);
        let backend = storage.poll_with_interval(SECOND / 2);
        return Ok(worker.backend(backend).concurrency(1).build(jobs::run).run().await?);
    }
    let enqueue = async |job: Job| {
        let (key, delay) = (job.id.to_string(), job.delay);
        let task = TaskBuilder::new(job).idempotency_key(key).run_in_seconds(delay);
        storage.push_task(task.build()).await
    };
    Ok(jobs::serve(enqueue).await?)
}
