import { createHash } from "node:crypto";
import { createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ListenError, listenOn } from "@quorate/http-server";

/** The longest path that a unix socket may have on all systems. */
const SOCKET_PATH_BYTES_MAX = 100;

/**
 * Keeps other processes from writing the same audit log. The lock is a unix socket on which this process
 * listens, so the lock is released whenever the process ends, even in a crash.
 *
 * @param path The absolute path of the audit log.
 * @throws {AuditLogError} Another process is writing the audit log.
 */
export async function lockAuditLog(path: string): Promise<Server> {
  const server = createServer((socket) => socket.destroy()).unref();
  try {
    await listenOn(server, `unix://${lockPathOf(path)}`);
  } catch (cause) {
    if (!(cause instanceof ListenError)) throw cause;
    throw new AuditLogError(
      path,
      cause.isInUse ? "another process writes it. Give each member a file of its own" : cause.message,
      { cause },
    );
  }
  return server;
}

function lockPathOf(path: string): string {
  const siblingPath = `${path}.lock`;
  if (Buffer.byteLength(siblingPath) <= SOCKET_PATH_BYTES_MAX) return siblingPath;
  return join(tmpdir(), `quorate-audit-${createHash("sha256").update(path).digest("hex").slice(0, 16)}.lock`);
}

/** The audit log can't be used, so the gateway doesn't start: it would serve requests without a record. */
export class AuditLogError extends Error {
  override readonly name = "AuditLogError";
  readonly code = "audit-log";

  constructor(path: string, reason: string, options?: ErrorOptions) {
    super(`Cannot write the audit log ${path}: ${reason}`, options);
  }
}
