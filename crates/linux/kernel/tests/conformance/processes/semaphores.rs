//! System V semaphores.

use super::jobs::wait_for_sleep;
use super::{c, see, spawn, wait, zeroed};
use crate::program::compare;
use libc::{GETNCNT, GETVAL, GETZCNT, IPC_CREAT, IPC_NOWAIT, IPC_RMID, SEM_UNDO, SETVAL, sembuf};

/// Applies operations, each with an index, a change and flags.
fn operate(id: i32, operations: &[(u16, i16, i32)]) -> Result<i64, i32> {
    let encode = |&(sem_num, sem_op, flags)| sembuf { sem_num, sem_op, sem_flg: flags as i16 };
    let mut operations: Vec<_> = operations.iter().map(encode).collect();
    c!(semop(id, operations.as_mut_ptr(), operations.len()))
}

#[isolated::test]
fn operations_are_atomic_and_checked() {
    compare(|_| {
        let (mut seen, key) = (Vec::new(), 0x7300_0000 | std::process::id() as i32);
        let (mut values, mut status) = ([1_u16, 2], zeroed::<libc::semid_ds>());
        see!(seen, c!(semget(key, 2, 0)), c!(semget(key, 0, IPC_CREAT)));
        let id = c!(semget(key, 2, IPC_CREAT | 0o600)).unwrap() as i32;
        see!(seen, c!(semget(key, 0, 0)) == Ok(id.into()), c!(semget(key, 3, 0)));
        see!(
            seen,
            c!(semget(key, 2, IPC_CREAT | libc::IPC_EXCL)),
            c!(semctl(id, 0, libc::SETALL, &values))
        );
        see!(seen, operate(id, &[(0, -1, 0), (1, -3, IPC_NOWAIT)]), operate(id, &[(2, 1, 0)]));
        see!(
            seen,
            operate(id, &[(0, i16::MAX, 0)]),
            operate(id, &[]),
            c!(semctl(id, 0, SETVAL, -1))
        );
        see!(seen, operate(id, &[(0, -1, 0), (0, 0, 0), (1, 5, 0)]), c!(semctl(id, 2, GETVAL)));
        see!(seen, c!(semctl(id, 0, libc::GETALL, &mut values)), values);
        see!(seen, c!(semctl(id, 0, libc::GETPID)) == Ok(std::process::id().into()));
        see!(
            seen,
            c!(semctl(id, 0, libc::IPC_STAT, &mut status)),
            status.sem_nsems,
            status.sem_perm.mode
        );
        see!(seen, status.sem_otime > 0, c!(semctl(id, 0, libc::IPC_SET, &status)));
        let take = sembuf { sem_num: 0, sem_op: -1, sem_flg: 0 };
        let short = libc::timespec { tv_sec: 0, tv_nsec: 1000 };
        see!(seen, c!(syscall(libc::SYS_semtimedop, id, &take, 1, &short)));
        see!(seen, c!(semctl(id, 0, IPC_RMID)), c!(semctl(id, 0, GETVAL)));
        seen
    });
}

#[isolated::test]
fn waiters_are_served_and_exits_are_undone() {
    compare(|_| {
        let (mut seen, id) = (Vec::new(), c!(semget(libc::IPC_PRIVATE, 1, 0o600)).unwrap() as i32);
        let waiter = |change, flags| {
            let child = spawn(|| operate(id, &[(0, change, flags)]).err().unwrap_or(0));
            wait_for_sleep(child);
            child
        };
        let taker = waiter(-2, SEM_UNDO);
        see!(seen, c!(semctl(id, 0, GETNCNT)), operate(id, &[(0, 2, 0)]), wait(taker));
        let zero = waiter(0, 0);
        see!(seen, c!(semctl(id, 0, GETVAL)), c!(semctl(id, 0, GETZCNT)));
        see!(seen, operate(id, &[(0, -2, 0)]), operate(id, &[(0, 1, 0)]), wait(zero));
        let (killed, last) = (waiter(-2, 0), waiter(-9, 0));
        see!(seen, c!(kill(killed, libc::SIGKILL)), wait(killed), c!(semctl(id, 0, SETVAL, 2)));
        see!(seen, c!(semctl(id, 0, GETVAL)), c!(semctl(id, 0, IPC_RMID)), wait(last));
        seen
    });
}
