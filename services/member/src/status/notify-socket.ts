import { messageOf } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";

/** Sends a message such as `READY=1` to the service manager. Never throws. */
export type Notify = (message: string) => void;

const AF_UNIX = 1;
/** Linux's `SOCK_DGRAM | SOCK_CLOEXEC`: a datagram socket that child processes don't inherit. */
const SOCK_DGRAM_CLOEXEC = 0o2000002;

/**
 * Returns a function that notifies the service manager that started this process, by systemd's sd_notify
 * protocol, over the socket that NOTIFY_SOCKET names. Without a socket, messages are dropped.
 *
 * By default systemd accepts messages only from the main process of a unit, so no other program can send
 * them. Node has no unix datagram sockets, so this calls the C library.
 */
export async function notifySocket(
  socketPath: string | undefined,
  { logger }: { readonly logger: Pick<Logger, "warn"> },
): Promise<Notify> {
  if (!socketPath) return () => undefined;
  const logFailure = (error: unknown): void =>
    logger.warn("can't tell the service manager about this process", {
      path: socketPath,
      reason: messageOf(error),
    });
  try {
    const { errno, load } = await import("koffi");
    const libc = load(null);
    const createSocket = libc.func("int socket(int, int, int)");
    const sendTo = libc.func("int64_t sendto(int, const void *, size_t, int, const void *, uint32_t)");
    const descriptor = createSocket(AF_UNIX, SOCK_DGRAM_CLOEXEC, 0) as number;
    const address = socketAddress(socketPath);
    return (message) => {
      const bytes = Buffer.from(message);
      if (sendTo(descriptor, bytes, bytes.length, 0, address, address.length) < 0)
        logFailure(new Error(`error ${errno()}`));
    };
  } catch (error) {
    logFailure(error);
    return () => undefined;
  }
}

/**
 * Returns a `sockaddr_un`. A path that begins with `@` is in Linux's abstract namespace, where a zero byte
 * stands in its place.
 */
function socketAddress(path: string): Buffer {
  const family = Buffer.from(new Uint16Array([AF_UNIX]).buffer);
  return Buffer.concat([family, Buffer.from(path.replace(/^@/, "\0"))]);
}
