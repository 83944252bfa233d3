// A one-thread server that reads frames, appends them to a growing file and answers. It checks nothing and keeps no
// index, so it shows the most that a broker can do on a small machine. See docs/benchmarks.md.
//
//   cc -O2 -o target/bare_server tests/bench/bare_server.c
//   kq bench compare --only kqd --bare-server target/bare_server --row tiny --row 16k-16 --row 1m-4
//
// It serves only what `kq bench produce` sends with acks=all. Every topic exists and has one partition.

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/uio.h>
#include <unistd.h>

enum { PRODUCE = 0, LIST_OFFSETS = 2, METADATA = 3, API_VERSIONS = 18 };
enum {
    EVENTS_MAX = 256,
    // The size of a read, unless the frame is larger.
    READ_BYTES = 256 << 10,
    FRAME_BYTES_MAX = 16 << 20,
    // Connections share an append up to this size. Larger reads are appended at once, while they are in the CPU cache.
    STAGED_BYTES_MAX = 64 << 10,
    NODE_ID = 1,
};

// Produce has the version that kq uses with a broker, so that the same bytes travel.
static const struct {
    int key, version;
} SERVED[] = {{PRODUCE, 12}, {LIST_OFFSETS, 1}, {METADATA, 4}, {API_VERSIONS, 4}};
static const char HOST[] = "127.0.0.1";

struct buffer {
    uint8_t *bytes;
    size_t length, capacity;
};

struct connection {
    int socket;
    struct buffer input, output;
    // The length of the complete frames at the start of `input`.
    size_t complete;
};

// The unread part of a request.
struct reader {
    const uint8_t *bytes;
    size_t length;
    bool is_truncated;
};

static int port, file;
static uint64_t next_offset;
// The connections whose frames wait for the next append.
static struct connection *staged[EVENTS_MAX];
static size_t staged_count, staged_bytes;

static void reserve(struct buffer *buffer, size_t capacity) {
    if (capacity <= buffer->capacity) return;
    buffer->capacity = 2 * capacity;
    if (!(buffer->bytes = realloc(buffer->bytes, buffer->capacity))) err(1, "cannot allocate a buffer");
}

static void put_bytes(struct buffer *out, const void *bytes, size_t length) {
    reserve(out, out->length + length);
    memcpy(out->bytes + out->length, bytes, length);
    out->length += length;
}

// Writes a big-endian integer of `width` bytes.
static void put(struct buffer *out, size_t width, uint64_t value) {
    value = htobe64(value);
    put_bytes(out, (const uint8_t *)&value + 8 - width, width);
}

static const uint8_t *take_bytes(struct reader *in, size_t length) {
    const uint8_t *bytes = in->bytes;
    if (length > in->length) {
        in->is_truncated = true;
        length = in->length;
    }
    in->bytes += length;
    in->length -= length;
    return bytes;
}

static uint32_t take(struct reader *in, size_t width) {
    uint32_t value = 0;
    for (const uint8_t *byte = take_bytes(in, width); byte < in->bytes; byte++) value = value << 8 | *byte;
    return value;
}

static void copy(struct reader *in, struct buffer *out, size_t length) {
    const uint8_t *bytes = take_bytes(in, length);
    put_bytes(out, bytes, (size_t)(in->bytes - bytes));
}

static void copy_string(struct reader *in, struct buffer *out) {
    uint32_t length = take(in, 2);
    put(out, 2, length);
    copy(in, out, length);
}

static void api_versions(struct buffer *out) {
    size_t count = sizeof SERVED / sizeof *SERVED;
    put(out, 2, 0); // error_code
    put(out, 1, count + 1);
    for (size_t index = 0; index < count; index++) {
        put(out, 2, SERVED[index].key);
        put(out, 2, SERVED[index].version);
        put(out, 2, SERVED[index].version);
        put(out, 1, 0); // tagged fields
    }
    put(out, 5, 0); // throttle_time_ms, tagged fields
}

static void metadata(struct reader *in, struct buffer *out) {
    bool has_topic = take(in, 4) == 1;
    put(out, 4, 0); // throttle_time_ms
    put(out, 4, 1); // brokers
    put(out, 4, NODE_ID);
    put(out, 2, strlen(HOST));
    put_bytes(out, HOST, strlen(HOST));
    put(out, 4, port);
    put(out, 4, -1);      // rack, cluster_id
    put(out, 4, NODE_ID); // controller_id
    put(out, 4, has_topic);
    if (!has_topic) return;
    put(out, 2, 0); // error_code
    copy_string(in, out);
    put(out, 1, 0);       // is_internal
    put(out, 4, 1);       // partitions
    put(out, 6, 0);       // error_code, partition_index
    put(out, 4, NODE_ID); // leader_id
    for (int list = 0; list < 2; list++) {
        put(out, 4, 1); // replica_nodes, then isr_nodes
        put(out, 4, NODE_ID);
    }
}

static void list_offsets(struct reader *in, struct buffer *out) {
    take_bytes(in, 8); // replica_id, topics
    put(out, 4, 1);    // topics
    copy_string(in, out);
    put(out, 4, 1);  // partitions
    put(out, 6, 0);  // partition_index, error_code
    put(out, 8, -1); // timestamp
    put(out, 8, next_offset);
}

// The topic's name must be shorter than 127 bytes, so that its length takes one byte.
static void produce(struct reader *in, struct buffer *out) {
    take_bytes(in, 9); // tagged fields, transactional_id, acks, timeout_ms, topic_data
    uint32_t name_length = take(in, 1);
    put(out, 1, 0); // tagged fields
    put(out, 1, 2); // responses
    put(out, 1, name_length);
    copy(in, out, name_length - 1);
    copy(in, out, 5); // the number of partitions, index
    put(out, 2, 0);   // error_code
    put(out, 8, next_offset++);
    put(out, 8, -1); // log_append_time_ms
    put(out, 8, 0);  // log_start_offset
    put(out, 1, 1);  // record_errors
    put(out, 8, 0);  // error_message, tagged fields twice, throttle_time_ms, tagged fields
}

// Queues the response to a request. Returns false if the request is not supported.
static bool respond(struct reader in, struct buffer *out) {
    size_t start = out->length;
    uint32_t key = take(&in, 2);
    take_bytes(&in, 2); // api_version
    put(out, 4, 0);
    copy(&in, out, 4);             // correlation_id
    take_bytes(&in, take(&in, 2)); // client_id
    switch (key) {
    case PRODUCE: produce(&in, out); break;
    case LIST_OFFSETS: list_offsets(&in, out); break;
    case METADATA: metadata(&in, out); break;
    case API_VERSIONS: api_versions(out); break;
    default: return false;
    }
    uint32_t length = htonl((uint32_t)(out->length - start - 4));
    memcpy(out->bytes + start, &length, 4);
    return !in.is_truncated;
}

// The length of the frame at `at` including its prefix, or of the prefix if that is incomplete.
static size_t frame_length(const struct buffer *input, size_t at) {
    if (input->length - at < 4) return 4;
    return 4 + (size_t)take(&(struct reader){.bytes = input->bytes + at, .length = 4}, 4);
}

// Reads once and queues a response to each complete frame. Returns false if the connection must close.
static bool receive(struct connection *connection) {
    struct buffer *input = &connection->input;
    size_t length = frame_length(input, 0);
    if (length > FRAME_BYTES_MAX) return false;
    // A read ends with a large frame, so that no part of the next one has to be moved.
    size_t end = length > READ_BYTES ? length : READ_BYTES;
    reserve(input, end);
    ssize_t got = recv(connection->socket, input->bytes + input->length, end - input->length, MSG_DONTWAIT);
    if (got <= 0) return got < 0 && errno == EAGAIN;
    input->length += (size_t)got;
    while ((length = frame_length(input, connection->complete)) <= input->length - connection->complete) {
        struct reader request = {.bytes = input->bytes + connection->complete + 4, .length = length - 4};
        if (!respond(request, &connection->output)) return false;
        connection->complete += length;
    }
    return true;
}

static void append_and_answer(void) {
    if (staged_count == 0) return;
    struct iovec parts[EVENTS_MAX];
    for (size_t index = 0; index < staged_count; index++) {
        parts[index] = (struct iovec){staged[index]->input.bytes, staged[index]->complete};
    }
    ssize_t written = writev(file, parts, (int)staged_count);
    if (written < 0) err(1, "cannot append to the file");
    if ((size_t)written < staged_bytes) errx(1, "cannot append to the file: the disk is full");
    for (size_t index = 0; index < staged_count; index++) {
        struct connection *connection = staged[index];
        struct buffer *input = &connection->input, *output = &connection->output;
        // The responses to the requests in flight fit in the socket's buffer. The next read notices an error.
        send(connection->socket, output->bytes, output->length, MSG_NOSIGNAL);
        input->length -= connection->complete;
        memmove(input->bytes, input->bytes + connection->complete, input->length);
        output->length = connection->complete = 0;
    }
    staged_count = staged_bytes = 0;
}

static void serve(struct connection *connection) {
    if (!receive(connection)) {
        close(connection->socket);
        free(connection->input.bytes);
        free(connection->output.bytes);
        free(connection);
    } else if (connection->complete > 0) {
        staged[staged_count++] = connection;
        staged_bytes += connection->complete;
        if (staged_bytes >= STAGED_BYTES_MAX) append_and_answer();
    }
}

static void watch(int epoll, int socket, struct connection *connection) {
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = connection};
    if (epoll_ctl(epoll, EPOLL_CTL_ADD, socket, &event) < 0) err(1, "cannot poll a socket");
}

int main(int count, char **args) {
    if (count != 3 || (port = atoi(args[1])) < 1 || port > UINT16_MAX) errx(2, "usage: bare_server PORT NEW_FILE");
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    int epoll = epoll_create1(0), listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    // Accepted sockets inherit this option.
    setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = inet_addr(HOST)};
    if (bind(listener, (struct sockaddr *)&address, sizeof address) < 0 || listen(listener, SOMAXCONN) < 0) {
        err(1, "cannot listen on %s:%d", HOST, port);
    }
    if ((file = open(args[2], O_WRONLY | O_CREAT | O_EXCL, 0644)) < 0) err(1, "cannot create %s", args[2]);
    watch(epoll, listener, NULL);
    for (;;) {
        struct epoll_event events[EVENTS_MAX];
        int ready = epoll_wait(epoll, events, EVENTS_MAX, -1);
        if (ready < 0 && errno != EINTR) err(1, "cannot poll the sockets");
        for (int index = 0; index < ready; index++) {
            struct connection *connection = events[index].data.ptr;
            if (connection) {
                serve(connection);
            } else if ((connection = calloc(1, sizeof *connection)) &&
                       (connection->socket = accept(listener, NULL, NULL)) >= 0) {
                watch(epoll, connection->socket, connection);
            } else {
                err(1, "cannot accept a connection");
            }
        }
        append_and_answer();
    }
}
