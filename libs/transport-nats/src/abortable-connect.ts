/**
 * The `nats` package never closes the socket of a first connect that gets no INFO, and offers no access to
 * it. So each failed attempt at a frozen broker would leak a socket. Node announces each new client socket on
 * a diagnostics channel, and the asynchronous context tells which of them belong to this attempt.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import { connect, type Authenticator, type ConnectionOptions, type NatsConnection } from "nats";

const NEW_SOCKETS_CHANNEL = "net.client.socket";
const signalOfAttempt = new AsyncLocalStorage<AbortSignal>();

/** Connects like the library's `connect`. Aborting the signal destroys the sockets of this call. */
export async function connectAbortably(
  options: ConnectionOptions & { readonly authenticator: Authenticator },
  signal: AbortSignal,
): Promise<NatsConnection> {
  let socket: Socket | undefined;
  const destroySocket = (): void => void socket?.destroy();
  const onNewSocket = (message: unknown): void => {
    if (signalOfAttempt.getStore() !== signal) return;
    // The library tries one address at a time, so it has given up the previous socket.
    destroySocket();
    ({ socket } = message as { readonly socket: Socket });
    // Node announces a socket before it connects, which would revive a destroyed socket.
    if (signal.aborted) queueMicrotask(destroySocket);
  };
  // The authenticator may run the application's code, whose sockets are none of this attempt's.
  const authenticator = AsyncLocalStorage.bind(options.authenticator);
  signal.addEventListener("abort", destroySocket, { once: true });
  subscribe(NEW_SOCKETS_CHANNEL, onNewSocket);
  try {
    return await signalOfAttempt.run(signal, () => connect({ ...options, authenticator }));
  } finally {
    unsubscribe(NEW_SOCKETS_CHANNEL, onNewSocket);
  }
}
