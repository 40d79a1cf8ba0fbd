/* Power-cut experiments. `ci/check power-cut` runs them on real file systems, and
 * ../durability/observed.rs runs them on the simulated disk. Each works in the current directory.
 *
 *   experiments list                 names them
 *   experiments run NAME [DEVICE]    runs one, up to the moment of the power cut
 *   experiments look                 describes the files, as runs of equal bytes
 *
 * Bytes written as 'o' (old) were synced before the experiment began, and 'n' (new) were not. */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/loop.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#define MUST(call) do { if ((call) < 0) { perror(#call); exit(1); } } while (0)
/* FAR is beyond the largest folio, so offsets 0 and FAR are written back separately. */
enum { PAGE = 4096, FAR = 4 << 20 };
static const char *device;

static int create(const char *name) {
    int fd = open(name, O_RDWR | O_CREAT | O_EXCL, 0644);
    MUST(fd);
    return fd;
}

static int reopen(const char *name, int flags) {
    int fd = open(name, O_RDWR | flags);
    MUST(fd);
    return fd;
}

static void put(int fd, off_t at, size_t count, char byte) {
    char *bytes = memset(malloc(count + 1), byte, count);
    if (pwrite(fd, bytes, count, at) != (ssize_t)count) { perror("pwrite"); exit(1); }
    free(bytes);
}

/* Creates a file of old bytes, and makes the whole file system durable. */
static int old_file(const char *name, size_t count) {
    int fd = create(name);
    put(fd, 0, count, 'o');
    MUST(fsync(fd));
    MUST(syncfs(fd));
    return fd;
}

/* Commits the journal, as the file system's timer or any other program's fsync would. */
static void commit(void) {
    struct statfs fs;
    int fd = create(".other");
    put(fd, 0, 1, 'n');
    MUST(fsync(fd));
    MUST(fstatfs(fd, &fs));
    if (fs.f_type == BTRFS_SUPER_MAGIC) {
        __u64 transaction;
        MUST(ioctl(fd, BTRFS_IOC_START_SYNC, &transaction));
        MUST(ioctl(fd, BTRFS_IOC_WAIT_SYNC, &transaction));
    }
}

/* Writes back a range, as the kernel may at any time. This syncs nothing. */
static void write_back(int fd, off_t at, off_t count) {
    MUST(sync_file_range(fd, at, count, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER));
}

/* Two controls: the cut must keep what was synced, and must lose something. */
static void control_synced(void) {
    int fd = old_file("f", PAGE);
    put(fd, PAGE, PAGE, 'n');
    MUST(fdatasync(fd));
}

static void control_unsynced(void) { put(old_file("f", PAGE), PAGE, PAGE, 'n'); }

static void append_wait(void) {
    put(old_file("f", 100), 100, 100, 'n');
    sleep(7); /* ext4 commits its journal after 5 s, and writes data back after 30 s. */
}

static void append_commit(void) {
    put(old_file("f", 100), 100, 100, 'n');
    commit();
}

static void append_pages(void) {
    put(old_file("f", PAGE), PAGE, 3 * PAGE, 'n');
    commit();
}

static int three_appends(void) {
    int fd = old_file("f", PAGE);
    for (int page = 1; page <= 3; page++) put(fd, page * PAGE, PAGE, 'n');
    return fd;
}

static void append_last_page(void) {
    write_back(three_appends(), 3 * PAGE, PAGE);
    commit();
}

static void append_first_sector(void) {
    write_back(three_appends(), PAGE, 512);
    commit();
}

static void create_fdatasync(void) {
    int fd = create("f");
    put(fd, 0, 100, 'n');
    MUST(fdatasync(fd));
}

static void rename_fsync(void) {
    int fd = old_file("before", 100);
    MUST(rename("before", "after"));
    MUST(fsync(fd));
}

static void rename_fdatasync(void) {
    int fd = old_file("before", 100);
    MUST(rename("before", "after"));
    put(fd, 0, 100, 'n');
    MUST(fdatasync(fd));
}

static void append_then_grow(void) {
    int fd = old_file("f", PAGE);
    put(fd, PAGE, PAGE, 'n');
    MUST(ftruncate(fd, 3 * PAGE));
    commit();
}

static void append_then_allocate(void) {
    int fd = old_file("f", PAGE);
    put(fd, PAGE, PAGE, 'n');
    MUST(fallocate(fd, 0, 2 * PAGE, PAGE));
    commit();
}

static void allocate_then_write(void) {
    int fd = old_file("f", PAGE);
    MUST(fallocate(fd, 0, PAGE, PAGE));
    put(fd, PAGE, PAGE, 'n');
    commit();
}

static void rename_unsynced(void) {
    old_file("before", 100);
    MUST(rename("before", "after"));
}

static void rename_append_fdatasync(void) {
    int fd = old_file("before", 100);
    MUST(rename("before", "after"));
    put(fd, 100, 100, 'n');
    MUST(fdatasync(fd));
}

/* A new file is renamed and synced. Its data was written back earlier, as after a pause. */
static void new_rename_fdatasync(void) {
    int fd = create("before");
    put(fd, 0, 100, 'n');
    write_back(fd, 0, PAGE);
    commit();
    MUST(rename("before", "after"));
    MUST(fdatasync(fd));
}

static void rename_dsync(void) {
    old_file("before", 100);
    MUST(rename("before", "after"));
    put(reopen("after", O_DSYNC), 0, 100, 'n');
}

static void rename_osync(void) {
    old_file("before", 100);
    MUST(rename("before", "after"));
    put(reopen("after", O_SYNC), 0, 100, 'n');
}

static void link_fdatasync(void) {
    int fd = old_file("f", 100);
    MUST(link("f", "second"));
    MUST(fdatasync(fd));
}

/* Two old pages with a hole between them. */
static int far_pages(void) {
    int fd = old_file("f", PAGE);
    put(fd, FAR, PAGE, 'o');
    MUST(fsync(fd));
    return fd;
}

static void dsync_range(void) {
    put(far_pages(), 0, PAGE, 'n');
    put(reopen("f", O_DSYNC), FAR, PAGE, 'n');
}

static void osync_range(void) {
    put(far_pages(), 0, PAGE, 'n');
    put(reopen("f", O_SYNC), FAR, PAGE, 'n');
}

static void rwf_dsync_range(void) {
    static char page[PAGE];
    struct iovec vector = { memset(page, 'n', PAGE), PAGE };
    int fd = far_pages();
    put(fd, 0, PAGE, 'n');
    MUST(pwritev2(fd, &vector, 1, FAR, RWF_DSYNC));
}

static void dsync_same_page(void) {
    put(old_file("f", 100), 100, 100, 'n');
    put(reopen("f", O_DSYNC), 200, 100, 'n');
}

static void dsync_append(void) {
    put(old_file("f", PAGE), PAGE, PAGE, 'n');
    put(reopen("f", O_DSYNC), 2 * PAGE, PAGE, 'n');
}

static void osync_truncate(void) {
    old_file("f", 100);
    MUST(ftruncate(reopen("f", O_SYNC), 50));
}

static void osync_allocate(void) {
    old_file("f", PAGE);
    MUST(fallocate(reopen("f", O_SYNC), 0, PAGE, PAGE));
}

static void msync_range(void) {
    char *map = mmap(NULL, FAR + PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, far_pages(), 0);
    MUST(map == MAP_FAILED ? -1 : 0);
    memset(map, 'n', PAGE);
    memset(map + FAR, 'n', PAGE);
    MUST(msync(map + FAR, PAGE, MS_SYNC));
}

static void create_two(void) {
    create("first");
    MUST(fsync(create("second")));
}

static void rename_then_create(void) {
    old_file("before", 100);
    MUST(rename("before", "after"));
    MUST(fsync(create("second")));
}

static void move_directory(void) {
    MUST(mkdir("before", 0755));
    old_file(".synced", 1);
    MUST(rename("before", "after"));
    MUST(fsync(create("after/f")));
}

static void rename_then_append(void) {
    int fd = old_file("f", 100);
    old_file("before", 100);
    MUST(rename("before", "after"));
    put(fd, 100, 100, 'n');
    MUST(fdatasync(fd));
}

static void sync_other_directory(void) {
    MUST(mkdir(".directory", 0755));
    old_file("before", 100);
    MUST(rename("before", "after"));
    MUST(fsync(open(".directory", O_RDONLY)));
}

/* A file with the names f and first. */
static int two_names(void) {
    int fd = old_file("f", 100);
    MUST(link("f", "first"));
    MUST(syncfs(fd));
    return fd;
}

static void unlink_then_link(void) {
    int fd = two_names();
    MUST(unlink("first"));
    MUST(link("f", "second"));
    MUST(fsync(fd));
}

static void unlink_fsync(void) {
    int fd = two_names();
    MUST(unlink("first"));
    MUST(fsync(fd));
}

static void unlink_fdatasync(void) {
    int fd = two_names();
    MUST(unlink("first"));
    MUST(fdatasync(fd));
}

static void unlink_last_fsync(void) {
    int fd = old_file("f", 100);
    MUST(unlink("f"));
    MUST(fsync(fd));
}

static void unlink_unsynced(void) {
    old_file("f", 100);
    MUST(unlink("f"));
}

/* A rename replaces one name of a file, and that file is synced. */
static void replace_fsync(void) {
    old_file("other", 50);
    int fd = two_names();
    MUST(rename("other", "first"));
    MUST(fsync(fd));
}

static void replace_last_fsync(void) {
    old_file("other", 50);
    int fd = old_file("f", 100);
    MUST(rename("other", "f"));
    MUST(fsync(fd));
}

/* Makes the loop device very small, so that writes to it fail, or gives it its size back. */
static void limit_device(__u64 size) {
    struct loop_info64 info;
    if (!device) return; /* The simulation injects the error instead. */
    int fd = open(device, O_RDWR);
    MUST(fd);
    MUST(ioctl(fd, LOOP_GET_STATUS64, &info));
    info.lo_sizelimit = size;
    MUST(ioctl(fd, LOOP_SET_STATUS64, &info));
    close(fd);
}

static char first_byte(int fd) {
    char byte;
    return pread(fd, &byte, 1, 0) != 1 ? '!' : byte ? byte : '0';
}

static void fail_overwrite(int fd) {
    put(fd, 0, PAGE, 'n');
    limit_device(PAGE);
    printf("sync %s; ", fdatasync(fd) ? strerrorname_np(errno) : "ok");
    limit_device(0);
}

static void failed_sync(void) {
    int fd = old_file("f", PAGE);
    put(fd, 0, PAGE, 'n');
    limit_device(PAGE);
    printf("sync %s, ", fdatasync(fd) ? strerrorname_np(errno) : "ok");
    limit_device(0);
    printf("again %s, ", fdatasync(fd) ? strerrorname_np(errno) : "ok");
    printf("reads %c, ", first_byte(fd));
    posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    printf("evicted %c; ", first_byte(fd));
}

static void failed_sync_retry(void) {
    int fd = old_file("f", PAGE);
    fail_overwrite(fd);
    MUST(fsync(fd));
}

/* Part of the page is written again after its eviction. */
static void failed_sync_rewrite(void) {
    int fd = old_file("f", PAGE);
    fail_overwrite(fd);
    posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    put(fd, 0, 100, 'n');
    MUST(fdatasync(fd));
}

static void look(void) {
    struct dirent **entries;
    int count = scandir(".", &entries, NULL, alphasort), shown = 0;
    MUST(count);
    for (int i = 0; i < count; i++) {
        const char *name = entries[i]->d_name;
        if (name[0] == '.' || !strcmp(name, "lost+found")) continue;
        printf("%s%s", shown++ ? " " : "", name);
        if (chdir(name) == 0) {
            printf("/");
            look();
            MUST(chdir(".."));
            continue;
        }
        FILE *file = fopen(name, "r");
        MUST(file ? 0 : -1);
        printf("[");
        for (int byte = getc(file), runs = 0; byte != EOF; runs++) {
            int first = byte;
            long length = 0;
            for (; byte == first; byte = getc(file)) length++;
            printf("%s%ld %c", runs ? ", " : "", length, first ? first : '0');
        }
        printf("]");
    }
    if (!shown) printf("(empty)");
}

#define ENTRY(name) { #name, name }
static const struct { const char *name; void (*run)(void); } all[] = {
    ENTRY(control_synced), ENTRY(control_unsynced), ENTRY(append_wait), ENTRY(append_commit),
    ENTRY(append_pages), ENTRY(append_last_page), ENTRY(append_first_sector),
    ENTRY(append_then_grow), ENTRY(append_then_allocate), ENTRY(allocate_then_write),
    ENTRY(create_fdatasync), ENTRY(rename_unsynced), ENTRY(rename_fsync), ENTRY(rename_fdatasync),
    ENTRY(rename_append_fdatasync), ENTRY(new_rename_fdatasync), ENTRY(rename_dsync),
    ENTRY(rename_osync), ENTRY(link_fdatasync), ENTRY(dsync_range), ENTRY(osync_range),
    ENTRY(rwf_dsync_range), ENTRY(msync_range), ENTRY(dsync_same_page), ENTRY(dsync_append),
    ENTRY(osync_truncate), ENTRY(osync_allocate), ENTRY(create_two), ENTRY(rename_then_create),
    ENTRY(rename_then_append), ENTRY(move_directory), ENTRY(sync_other_directory),
    ENTRY(unlink_then_link), ENTRY(unlink_fsync), ENTRY(unlink_fdatasync), ENTRY(unlink_last_fsync),
    ENTRY(unlink_unsynced), ENTRY(replace_fsync), ENTRY(replace_last_fsync), ENTRY(failed_sync),
    ENTRY(failed_sync_retry), ENTRY(failed_sync_rewrite),
};

int main(int argc, char **argv) {
    const size_t count = sizeof all / sizeof *all;
    if (argc == 2 && !strcmp(argv[1], "look")) return look(), puts(""), 0;
    if (argc == 2 && !strcmp(argv[1], "list")) {
        for (size_t i = 0; i < count; i++) puts(all[i].name);
        return 0;
    }
    device = argc > 3 ? argv[3] : NULL;
    for (size_t i = 0; argc > 2 && !strcmp(argv[1], "run") && i < count; i++)
        if (!strcmp(argv[2], all[i].name)) return all[i].run(), 0;
    fputs("usage: experiments list | run NAME [DEVICE] | look\n", stderr);
    return 64;
}
