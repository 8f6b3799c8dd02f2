"""A client of a mount or of an SMB share. client_test.go describes its commands.

usage: client.py mount DIR UID | client.py smb ADDRESS SHARE USER PASSWORD
"""
import errno
import fcntl
import os
import sys


class Mount:
    def __init__(self, top, uid):
        os.chdir(top)
        os.setgid(int(uid))
        os.setuid(int(uid))

    def describe(self, error):
        return errno.errorcode[error.errno]

    def open(self, name):
        self.fd = os.open(name, os.O_RDWR | os.O_CREAT, 0o644)

    def close(self):
        os.close(self.fd)

    def read(self):
        return os.pread(self.fd, 100, 0).decode()

    def write(self, offset, text):
        os.pwrite(self.fd, text.encode(), int(offset))

    def lock(self, kind, start, length):
        kind = fcntl.LOCK_EX if kind == "exclusive" else fcntl.LOCK_SH
        fcntl.lockf(self.fd, kind | fcntl.LOCK_NB, int(length), int(start))

    def unlock(self, start, length):
        fcntl.lockf(self.fd, fcntl.LOCK_UN, int(length), int(start))

    def size(self, name):
        return os.stat(name).st_size

    def list(self, name):
        return " ".join(os.listdir(name))

    def mkdir(self, name):
        os.mkdir(name)

    def rename(self, old, new):
        os.rename(old, new)

    def remove(self, name):
        os.unlink(name)


class Share:
    def __init__(self, address, share, user, password):
        self.share = share
        self.connection = SMBConnection(address, address, preferredDialect=smb2.SMB2_DIALECT_30)
        self.connection.login(user, password)
        self.tree = self.connection.connectTree(share)
        self.server = self.connection.getSMBServer()

    def describe(self, error):
        if isinstance(error, (OSError, NetBIOSError)):
            return "disconnected"
        return str(error)

    def open(self, name, sharing=7):
        self.file = self.server.create(
            self.tree, name, smb2.FILE_READ_DATA | smb2.FILE_WRITE_DATA, sharing, smb2.FILE_NON_DIRECTORY_FILE,
            smb2.FILE_OPEN_IF, 0)

    def openalone(self, name):
        self.open(name, sharing=0)

    def close(self):
        self.server.close(self.tree, self.file)

    def read(self):
        return self.server.read(self.tree, self.file, 0, 100).decode()

    def write(self, offset, text):
        self.server.write(self.tree, self.file, text.encode(), int(offset), len(text))

    def lock(self, kind, start, length):
        kind = smb2.SMB2_LOCKFLAG_EXCLUSIVE_LOCK if kind == "exclusive" else smb2.SMB2_LOCKFLAG_SHARED_LOCK
        self.send_lock(kind | smb2.SMB2_LOCKFLAG_FAIL_IMMEDIATELY, start, length)

    def unlock(self, start, length):
        self.send_lock(smb2.SMB2_LOCKFLAG_UNLOCK, start, length)

    def send_lock(self, flags, start, length):
        """The library's own method for this works only with Python 2."""
        element, request, packet = smb2.SMB2_LOCK_ELEMENT(), smb2.SMB2Lock(), self.server.SMB_PACKET()
        element["Offset"], element["Length"], element["Flags"] = int(start), int(length), flags
        request["FileID"], request["LockCount"], request["Locks"] = self.file, 1, element.getData()
        packet["Command"], packet["TreeID"], packet["Data"] = smb2.SMB2_LOCK, self.tree, request
        self.server.recvSMB(self.server.sendSMB(packet)).isValidAnswer(0)

    def size(self, name):
        return self.connection.listPath(self.share, name)[0].get_filesize()

    def list(self, name):
        return " ".join(entry.get_longname() for entry in self.connection.listPath(self.share, name + "/*"))

    def mkdir(self, name):
        self.connection.createDirectory(self.share, name)

    def rename(self, old, new):
        self.connection.rename(self.share, old, new)

    def remove(self, name):
        self.connection.deleteFile(self.share, name)


if sys.argv[1] == "smb":
    from impacket import smb3structs as smb2
    from impacket.nmb import NetBIOSError
    from impacket.smbconnection import SMBConnection

client = {"mount": Mount, "smb": Share}[sys.argv[1]](*sys.argv[2:])
for line in sys.stdin:
    command, *arguments = line.split()
    try:
        result = getattr(client, command)(*arguments)
        print("ok", "" if result is None else result, flush=True)
    except Exception as error:
        print("error", client.describe(error), flush=True)
