// A client of an NFSv4 export. client_test.go describes its commands.
//
// usage: nfsclient ADDRESS EXPORT UID
#include <fcntl.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include <nfsc/libnfs.h>
#include <nfsc/libnfs-raw.h>
#include <nfsc/libnfs-raw-nfs4.h>

enum { READ_BYTES = 100, RESULT_BYTES = 1 << 16 };

static char **arguments;
static struct nfs_context *nfs;
static struct nfsfh *file;
static char result[RESULT_BYTES]; // of the current command

// become_new_client connects under a new name. Each open file gets a client of its own, because
// libnfs 4.0 keeps the sequence numbers right only for the locks of one file, and only until the
// first unlock.
static void become_new_client(void) {
	static int count;
	char name[64];
	snprintf(name, sizeof name, "test-%d-%d", getpid(), count++);
	if (nfs)
		nfs_destroy_context(nfs);
	nfs = nfs_init_context();
	nfs_set_version(nfs, 4);
	nfs4_set_client_name(nfs, name);
	nfs_set_uid(nfs, atoi(arguments[3]));
	nfs_set_gid(nfs, atoi(arguments[3]));
	nfs_set_dircache(nfs, 0);
	if (nfs_mount(nfs, arguments[1], arguments[2])) {
		fprintf(stderr, "mount: %s\n", nfs_get_error(nfs));
		exit(1);
	}
}

static int lock(int type, const char *start, const char *length) {
	struct nfs4_flock range = {.l_type = type, .l_whence = SEEK_SET, .l_start = atoll(start), .l_len = atoll(length)};
	return nfs_fcntl(nfs, file, NFS4_F_SETLK, &range);
}

static int list(const char *path) {
	struct nfsdir *dir;
	int status = nfs_opendir(nfs, path, &dir);
	if (status)
		return status;
	for (struct nfsdirent *entry; (entry = nfs_readdir(nfs, dir));)
		snprintf(result + strlen(result), sizeof result - strlen(result), "%s ", entry->name);
	nfs_closedir(nfs, dir);
	return 0;
}

// replied puts the outcome of a COMPOUND into result: the error, or the data or handle of its last operation.
static void replied(struct rpc_context *rpc, int status, void *data, void *outcome) {
	COMPOUND4res *reply = data;
	*(int *)outcome = -1;
	if (status != RPC_STATUS_SUCCESS) {
		strcpy(result, "disconnected");
		return;
	}
	if (reply->status != NFS4_OK) {
		strcpy(result, nfsstat4_to_str(reply->status));
		return;
	}
	*(int *)outcome = 0;
	nfs_resop4 *last = &reply->resarray.resarray_val[reply->resarray.resarray_len - 1];
	if (last->resop == OP_READ) {
		READ4resok *read = &last->nfs_resop4_u.opread.READ4res_u.resok4;
		memcpy(result, read->data.data_val, read->data.data_len);
	} else if (last->resop == OP_GETFH) {
		nfs_fh4 *handle = &last->nfs_resop4_u.opgetfh.GETFH4res_u.resok4.object;
		for (unsigned i = 0; i < handle->nfs_fh4_len; i++)
			sprintf(result + 2 * i, "%02x", (unsigned char)handle->nfs_fh4_val[i]);
	}
}

// by_handle applies an operation to a file handle in hexadecimal, or to "root", and returns the
// resulting handle unless it reads.
static int by_handle(const char *hex, nfs_argop4 op) {
	char handle[NFS4_FHSIZE];
	nfs_argop4 ops[] = {{.argop = OP_PUTROOTFH}, op, {.argop = OP_GETFH}};
	if (strcmp(hex, "root")) {
		unsigned n = 0;
		while (n < sizeof handle && sscanf(hex + 2 * n, "%2hhx", (unsigned char *)&handle[n]) == 1)
			n++;
		ops[0] = (nfs_argop4){.argop = OP_PUTFH, .nfs_argop4_u.opputfh.object = {n, handle}};
	}
	COMPOUND4args compound = {.argarray = {op.argop == OP_READ ? 2 : 3, ops}};
	int outcome = 1;
	if (rpc_nfs4_compound_async(nfs_get_rpc_context(nfs), replied, &compound, &outcome))
		return -1;
	while (outcome > 0) {
		struct pollfd socket = {nfs_get_fd(nfs), nfs_which_events(nfs)};
		if (poll(&socket, 1, -1) < 0 || nfs_service(nfs, socket.revents))
			return -1;
	}
	return outcome;
}

// run returns a negative number if the command fails.
static int run(const char *command, char *a, char *b, char *c) {
#define IS(name) (!strcmp(command, name))
	if (IS("open")) {
		become_new_client();
		return nfs_open(nfs, a, O_RDWR, &file) ? nfs_create(nfs, a, O_RDWR, 0644, &file) : 0;
	}
	if (IS("reconnect")) {
		become_new_client();
		return 0;
	}
	if (IS("close"))
		return nfs_close(nfs, file);
	if (IS("read"))
		return nfs_pread(nfs, file, 0, READ_BYTES, result);
	if (IS("write"))
		return nfs_pwrite(nfs, file, atoll(a), strlen(b), b);
	if (IS("lock"))
		return lock(strcmp(a, "exclusive") ? F_RDLCK : F_WRLCK, b, c);
	if (IS("unlock"))
		return lock(F_UNLCK, a, b);
	if (IS("size")) {
		struct nfs_stat_64 attributes;
		int status = nfs_stat64(nfs, a, &attributes);
		return status ? status : sprintf(result, "%llu", (unsigned long long)attributes.nfs_size);
	}
	if (IS("list"))
		return list(a);
	if (IS("mkdir"))
		return nfs_mkdir(nfs, a);
	if (IS("rename"))
		return nfs_rename(nfs, a, b);
	if (IS("remove"))
		return nfs_unlink(nfs, a);
	if (IS("lookup"))
		return by_handle(a, (nfs_argop4){.argop = OP_LOOKUP, .nfs_argop4_u.oplookup.objname = {strlen(b), b}});
	if (IS("parent"))
		return by_handle(a, (nfs_argop4){.argop = OP_LOOKUPP});
	if (IS("readhandle"))
		return by_handle(a, (nfs_argop4){.argop = OP_READ, .nfs_argop4_u.opread.count = READ_BYTES});
	if (IS("writehandle"))
		return by_handle(a, (nfs_argop4){.argop = OP_WRITE, .nfs_argop4_u.opwrite = {.stable = UNSTABLE4, .data = {strlen(b), b}}});
	strcpy(result, "unknown command");
	return -1;
}

int main(int argc, char **argv) {
	arguments = argv;
	become_new_client();
	for (char line[1024]; fgets(line, sizeof line, stdin); fflush(stdout)) {
		char *word[4];
		for (int i = 0; i < 4; i++)
			word[i] = strtok(i ? NULL : line, " \n");
		memset(result, 0, sizeof result);
		if (run(word[0], word[1], word[2], word[3]) >= 0)
			printf("ok %s\n", result);
		else
			printf("error %s\n", *result ? result : nfs_get_error(nfs));
	}
	return 0;
}
