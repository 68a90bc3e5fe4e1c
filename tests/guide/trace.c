// Every program of the test machines loads this library, which notes its command line. A look at
// the list of processes would miss the short ones.
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

__attribute__((constructor)) static void note(int count, char **words) {
    int file = open("/run/trace/commands", O_WRONLY | O_APPEND | O_CLOEXEC);
    if (file < 0) {
        return;
    }
    for (int at = 0; at < count; at++) {
        write(file, words[at], strlen(words[at]));
        write(file, at + 1 < count ? " " : "\n", 1);
    }
    close(file);
}
