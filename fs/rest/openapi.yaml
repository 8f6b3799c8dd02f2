openapi: 3.0.3
info:
  title: dfs files
  version: "1"
  description: >
    The files and directories of a dfs cluster. Every node serves them, and changes are visible in all mounts at once. Paths are
    percent-encoded once. The components "." and "..", empty components and NUL are refused. Symlinks are followed inside the tree.
    The prefix /v1/past leads to the same files as /v1/fs, but each directory also has a directory ".snapshots" there, which is not
    listed: it contains the directory as it was in each snapshot, and in ".trash" what was deleted from it lately. Such content is
    only for root, its owner, and users who may write it, and not for read-only accounts. Below /v1/fs, only root finds ".snapshots",
    in the root of the filesystem.
    An error is an Error object with a stable code, except for answers without a body (HEAD, 304). A request that was answered with
    503 may be repeated; its change may have been applied already. Without TLS, root and the user who runs the node need no
    account, unless a proxy has forwarded the request or the node has --require-account. 403 means that a permission is missing.
servers:
  - url: http://127.0.0.1:7480
security:
  - {}
  - token: []
  - password: []
paths:
  /v1/fs/{path}:
    parameters:
      - name: path
        in: path
        required: true
        description: Path from the root of the tree; it may contain slashes, and be empty for the root itself.
        schema: {type: string}
      - name: X-Request-Id
        in: header
        description: Returned with the answer and written to the node's log. If there is none, the node creates one.
        schema: {type: string, maxLength: 64}
    get:
      summary: Read a file; list a directory with ?list; see which nodes store a file with ?replicas; count the space of a tree with ?usage; read a symlink with ?readlink
      parameters:
        - {name: readlink, in: query, allowEmptyValue: true, schema: {type: string},
           description: "Return the target of a symlink as the body. Other files get 400 (invalid)"}
        - $ref: "#/components/parameters/list"
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/cursor"
        - $ref: "#/components/parameters/replicas"
        - $ref: "#/components/parameters/usage"
        - $ref: "#/components/parameters/depth"
        - $ref: "#/components/parameters/order"
        - $ref: "#/components/parameters/byUser"
        - $ref: "#/components/parameters/retained"
        - $ref: "#/components/parameters/range"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/ifNoneMatch"
        - $ref: "#/components/parameters/ifUnmodifiedSince"
      responses:
        "200":
          description: A consistent snapshot of the content, or a page of the directory
          headers:
            Dfs-Mode: {schema: {type: string}, description: "The permissions, in octal"}
            ETag: {schema: {type: string}, description: "Strong. It changes with the content, the attributes and the names of the file. With ?list it belongs to the page and is for If-None-Match only; the ETag of the directory itself is in its entry"}
          content:
            application/octet-stream: {schema: {type: string, format: binary}}
            application/json:
              schema:
                oneOf:
                  - {$ref: "#/components/schemas/Listing"}
                  - {$ref: "#/components/schemas/Replicas"}
                  - {$ref: "#/components/schemas/Usage"}
        "206": {description: The requested range, content: {application/octet-stream: {schema: {type: string, format: binary}}}}
        "304": {description: If-None-Match contains the current ETag}
        "400": {$ref: "#/components/responses/Error"}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "412": {$ref: "#/components/responses/Error"}
        "416": {$ref: "#/components/responses/Error"}
        "500": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head:
      summary: Like GET, but without the body; Range is ignored
      parameters:
        - $ref: "#/components/parameters/list"
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/cursor"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/ifNoneMatch"
        - $ref: "#/components/parameters/ifUnmodifiedSince"
      responses:
        "200": {description: "As for GET, including Content-Length and ETag"}
        "304": {description: If-None-Match contains the current ETag}
        "400": {$ref: "#/components/responses/Error"}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "412": {$ref: "#/components/responses/Error"}
        "500": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    put:
      summary: Write a whole file; create a directory with ?mkdir; rename with ?rename
      description: >
        The new content becomes visible in one transaction after the last byte. Readers see the old content or the new one, and an
        interrupted upload leaves nothing. An existing file keeps its names, mode, owner and extended attributes,
        and its inode unless the old or the new content is huge.
        A checksum in Content-Digest, Repr-Digest, Digest, Content-MD5 or OC-Checksum is verified. Ranges and Content-Encoding are refused.
      parameters:
        - $ref: "#/components/parameters/mkdir"
        - $ref: "#/components/parameters/mode"
        - $ref: "#/components/parameters/rename"
        - $ref: "#/components/parameters/overwrite"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/ifNoneMatch"
        - $ref: "#/components/parameters/ifUnmodifiedSince"
      requestBody:
        content:
          application/octet-stream: {schema: {type: string, format: binary}}
      responses:
        "201":
          description: The file or directory was created
          headers:
            Dfs-Mode: {schema: {type: string}, description: "The permissions, in octal"}
            ETag: {schema: {type: string}, description: As for GET}
        "204":
          description: The content was replaced, or the file was renamed
          headers:
            Dfs-Mode: {schema: {type: string}, description: "The permissions, in octal"}
            ETag: {schema: {type: string}, description: As for GET}
        "400": {$ref: "#/components/responses/Error"}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "408": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "412": {$ref: "#/components/responses/Error"}
        "413": {$ref: "#/components/responses/Error"}
        "500": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
        "507": {$ref: "#/components/responses/Error"}
    post:
      summary: Create a directory with ?mkdir; rename with ?rename; bring a file back from a snapshot with ?restore; copy a tree with ?clone; create a symlink with ?symlink; purge deleted files with ?empty_trash
      parameters:
        - {name: empty_trash, in: query, allowEmptyValue: true, schema: {type: string},
           description: "Purge the caller's own files from the trash of a directory and its subdirectories"}
        - {name: symlink, in: query, schema: {type: string},
           description: "The target of a new symlink. From an account, it must be relative, and must not contain the name .."}
        - $ref: "#/components/parameters/mkdir"
        - $ref: "#/components/parameters/mode"
        - $ref: "#/components/parameters/rename"
        - $ref: "#/components/parameters/overwrite"
        - $ref: "#/components/parameters/restore"
        - $ref: "#/components/parameters/tree"
        - $ref: "#/components/parameters/clone"
        - $ref: "#/components/parameters/progress"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/ifNoneMatch"
        - $ref: "#/components/parameters/ifUnmodifiedSince"
      responses:
        "200": {description: "With progress: lines of JSON with done and total. The last one has complete, or the code and message of an error. After a restore, earlier counts the files that were deleted before the removal, and have not come back"}
        "201": {description: "The directory or symlink was created, the file was restored, or the clone was made"}
        "202": {description: "With empty_trash: the cluster has recorded the request, and purges the files in the background"}
        "204": {description: The file was renamed}
        "400": {$ref: "#/components/responses/Error"}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "412": {$ref: "#/components/responses/Error"}
        "500": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
        "507": {$ref: "#/components/responses/Error"}
    delete:
      summary: Remove a file, a symlink or an empty directory; with ?recursive any directory
      parameters:
        - {name: recursive, in: query, allowEmptyValue: true, schema: {type: string},
           description: "Remove a directory with everything in it, or else nothing. A huge tree gets 409 (busy),
             unless the value is `wait`; the request then takes as long as it needs"}
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/ifNoneMatch"
        - $ref: "#/components/parameters/ifUnmodifiedSince"
      responses:
        "204": {description: Removed}
        "400": {$ref: "#/components/responses/Error"}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "412": {$ref: "#/components/responses/Error"}
        "500": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: "The secret of an account, as \"dfs account add\" prints it"}
    password: {type: http, scheme: basic, description: "The name and the secret of an account"}
  parameters:
    list: {name: list, in: query, allowEmptyValue: true, description: List a directory, schema: {type: string}}
    limit:
      name: limit
      in: query
      description: With list, the entries in one page (1 to 4096; default 1000). With usage, the entries of each directory (default 0, as many as fit)
      schema: {type: integer, minimum: 0, maximum: 10000}
    cursor: {name: cursor, in: query, description: "The cursor from the previous page, with list", schema: {type: string}}
    mkdir: {name: mkdir, in: query, allowEmptyValue: true, description: Create a directory; its parent must exist, schema: {type: string}}
    mode: {name: Dfs-Mode, in: header, description: "The permissions of a new file or directory, in octal, up to 0777. The umask 022 or a default ACL restricts them", schema: {type: string}}
    rename:
      name: rename
      in: query
      description: The new path, from the root. An existing file there is replaced as by rename(2). Preconditions apply to the old path.
      schema: {type: string}
    overwrite: {name: Overwrite, in: header, description: "With rename, F makes the request fail with 412 if the new path exists", schema: {type: string, enum: [T, F]}}
    replicas: {name: replicas, in: query, allowEmptyValue: true, description: Return which nodes store the content of the file, schema: {type: string}}
    usage:
      name: usage
      in: query
      allowEmptyValue: true
      description: >
        Count the space of the file or tree, as far as the caller may read it. The time grows with the size of the tree. What mounts have
        written in the last second may be missing. The reply has at most 10,000 entries; the smallest are left out.
      schema: {type: string}
    depth: {name: depth, in: query, description: "Levels of entries to list, with usage; totals include all levels", schema: {type: integer, minimum: 0, maximum: 64, default: 0}}
    order: {name: order, in: query, description: "What entries are sorted by, with usage", schema: {type: string, enum: [size, apparent, files, snapshots, trash], default: size}}
    byUser: {name: by_user, in: query, allowEmptyValue: true, description: "With usage, also sum up by owner", schema: {type: boolean}}
    retained: {name: retained, in: query, allowEmptyValue: true, description: "With usage, also count what snapshots and the trash keep", schema: {type: boolean}}
    restore:
      name: restore
      in: query
      description: >
        The path of the copy, from the root, where nothing may be yet. The URL is that of a file, a symlink or a directory in a snapshot;
        without tree, a directory comes back empty. Mode, time of modification and ACLs stay, with the rights of root also the owner.
      schema: {type: string}
    tree:
      name: tree
      in: query
      allowEmptyValue: true
      description: >
        With restore, bring back a directory with everything in it, or else nothing, and make the missing directories above the copy.
        From the trash come the files that the directory's removal took; if it cannot give exactly these, the error is inexact. The
        value `all` takes whatever the trash has.
      schema: {type: string}
    clone:
      name: clone
      in: query
      description: >
        The path of the copy, from the root, where nothing may be yet. The copy has one moment of a file or a whole directory, shares its
        data, and appears when it is complete. If the client disconnects before, nothing is left.
      schema: {type: string}
    progress: {name: progress, in: query, allowEmptyValue: true, description: "With clone or restore, report the number of copied names five times a second; with the value total, also count the source", schema: {type: string}}
    range: {name: Range, in: header, description: "One byte range, or a suffix; with If-Range only if the ETag is current", schema: {type: string}}
    ifMatch: {name: If-Match, in: header, description: "ETags, one of which must be current when the change is applied, or * if the file must exist", schema: {type: string}}
    ifNoneMatch: {name: If-None-Match, in: header, description: "ETags, none of which may be current, or * if the file must not exist", schema: {type: string}}
    ifUnmodifiedSince:
      name: If-Unmodified-Since
      in: header
      description: "A date. Ignored together with If-Match, which also detects changes within one second"
      schema: {type: string}
  responses:
    Error:
      description: The request failed
      content:
        application/json: {schema: {$ref: "#/components/schemas/Error"}}
  schemas:
    Error:
      type: object
      required: [code, message, request_id]
      properties:
        code:
          type: string
          description: For programs; does not change between versions
          enum: [already_exists, bad_digest, busy, corrupt, cross_device, cross_origin, forbidden, incomplete_body, inexact, internal, into_itself, invalid,
            invalid_path, is_a_directory, method_not_allowed, name_too_long, no_space, not_a_directory, not_a_file, not_empty, not_found,
            not_supported, precondition_failed, quota, range_not_satisfiable, read_only, reserved, symlink_loop, timeout, too_large, too_many_extents, too_many_links,
            unauthorized, unavailable, wrong_host]
        message: {type: string, description: For humans; may change}
        request_id: {type: string}
    Listing:
      type: object
      required: [entries, writable]
      properties:
        entries:
          type: array
          items: {$ref: "#/components/schemas/Entry"}
        writable: {type: boolean, description: The caller may create entries here}
        cursor: {type: string, description: Pass it to get the next page; missing on the last page}
    Replicas:
      type: object
      required: [nodes, inline]
      properties:
        nodes:
          type: array
          items: {type: object, required: [id, bytes], properties: {id: {type: string}, bytes: {type: integer, format: int64}}}
        inline: {type: integer, format: int64, description: Bytes that are stored with the metadata on all nodes}
        more: {type: integer, format: int64, description: The answer describes only the file up to this offset}
    Usage:
      type: object
      required: [top]
      properties:
        top: {$ref: "#/components/schemas/UsageEntry"}
        users:
          type: array
          description: With by_user; the largest first
          items: {allOf: [{$ref: "#/components/schemas/TreeSize"}, {type: object, properties: {uid: {type: integer, format: int64}}}]}
    UsageEntry:
      allOf:
        - $ref: "#/components/schemas/TreeSize"
        - type: object
          required: [name, is_dir]
          properties:
            name: {type: string, description: Empty for the top; invalid UTF-8 is replaced by U+FFFD}
            name_base64: {type: string, format: byte, description: The exact name if it is not UTF-8}
            is_dir: {type: boolean}
            denied: {type: boolean, description: The caller may not read this directory}
            entries: {type: array, description: The largest first, items: {$ref: "#/components/schemas/UsageEntry"}}
            more: {type: integer, format: int64, description: Entries within the depth that are not listed}
            rest: {$ref: "#/components/schemas/TreeSize"}
    TreeSize:
      type: object
      properties:
        bytes: {type: integer, format: int64, description: "Space in use, before replication; holes do not count"}
        apparent_bytes: {type: integer, format: int64}
        files: {type: integer, format: int64}
        dirs: {type: integer, format: int64, description: A directory counts itself}
        snapshot_bytes: {type: integer, format: int64, description: "With retained, deleted or overwritten data that snapshots keep"}
        trash_bytes: {type: integer, format: int64, description: "With retained, deleted files in the trash"}
        unreadable: {type: integer, format: int64, description: Directories whose content is left out}
    Entry:
      type: object
      required: [name, href, type, size, mode, mtime, etag]
      properties:
        name: {type: string, description: Invalid UTF-8 is replaced by U+FFFD; href has the exact name}
        href: {type: string, description: The entry's URL path}
        type: {type: string, enum: [file, directory, symlink, fifo, socket, char, block]}
        size: {type: integer, format: int64, minimum: 0}
        mode: {type: string, description: Permissions, octal}
        mtime: {type: string, format: date-time}
        ctime: {type: string, format: date-time, description: "The last change of the content or the attributes; in the trash, the deletion"}
        deleted_by:
          type: object
          description: Only in the trash. What is not known is left out
          properties:
            user: {type: string, description: "The name that the node knows, or the number"}
            account: {type: string}
            host: {type: string}
        etag: {type: string}
