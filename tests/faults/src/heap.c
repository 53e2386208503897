// Counts the bytes that a program has allocated and not freed. heap.rs preloads and reads it.
// It is C because replacing malloc needs unsafe code, and glibc's own count includes its caches.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t), *__libc_realloc(void *, size_t);
void *__libc_memalign(size_t, size_t), __libc_free(void *);

// The least amount is in a shared page, where the reader also resets it.
static _Atomic int64_t used, unshared, *least = &unshared;

__attribute__((constructor)) static void share(void) {
  int file = memfd_create("heap", MFD_CLOEXEC);
  if (ftruncate(file, sizeof *least) || dup3(file, DESCRIPTOR, O_CLOEXEC) < 0) abort();
  least = mmap(NULL, sizeof *least, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  close(file);
}

static void *counted(void *block) {
  used += malloc_usable_size(block);
  return block;
}

void *malloc(size_t size) { return counted(__libc_malloc(size)); }
void *calloc(size_t count, size_t size) { return counted(__libc_calloc(count, size)); }
void *memalign(size_t alignment, size_t size) { return counted(__libc_memalign(alignment, size)); }
void *aligned_alloc(size_t alignment, size_t size) { return memalign(alignment, size); }

int posix_memalign(void **block, size_t alignment, size_t size) {
  return (*block = memalign(alignment, size)) ? 0 : ENOMEM;
}

void *realloc(void *block, size_t size) {
  size_t before = malloc_usable_size(block);
  void *moved = counted(__libc_realloc(block, size));
  if (moved || !size) used -= before;
  return moved;
}

void free(void *block) {
  int64_t now = used -= malloc_usable_size(block);
  if (now < *least) *least = now;
  __libc_free(block);
}
