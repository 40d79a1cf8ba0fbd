/* Correct code that breakpoints could disturb: it forks, faults at an atomic, and traps. */

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

static atomic_int count, signals;
static atomic_int *guarded;

static void handle(int signal) {
    signals++;
    if (signal == SIGSEGV) {
        mprotect(guarded, sizeof *guarded, PROT_READ | PROT_WRITE);
    }
}

static void *add(void *unused) {
    count++;
    return unused;
}

int main(void) {
    guarded = mmap(NULL, sizeof *guarded, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    signal(SIGSEGV, handle);
    signal(SIGTRAP, handle);

    pthread_t thread;
    pthread_create(&thread, NULL, add, NULL);
    count++;
    atomic_fetch_add(guarded, 1);
    atomic_exchange(guarded, *guarded + 1);
    __asm__ volatile("int3");

    int status = 0;
    if (fork() == 0) {
        _exit(atomic_fetch_add(guarded, 1));
    }
    wait(&status);

    pthread_join(thread, NULL);
    return !(count == 2 && signals == 2 && *guarded == 2 && WEXITSTATUS(status) == 2);
}
