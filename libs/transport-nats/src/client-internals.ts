import { decodeUtf8 } from "@quorate/base";
import type { Msg, NatsConnection, Service, Status } from "nats";
import { TransportConfigurationError } from "./errors";
import type { BrokerAddress } from "./options";
import { reserveSplitPayloads, type PayloadParser } from "./split-payload";

/**
 * The non-public parts of the `nats` package that Quorate needs. Their presence is checked when connecting.
 * This code is written for version 2.29.3, which is pinned: read `nats-base-client/protocol.js` again before
 * an upgrade.
 */
export interface ClientInternals {
  /** True from a completed handshake until the socket ends. The library's public API doesn't expose this. */
  readonly connected: boolean;
  /** The address of this side of the connection. */
  readonly localAddress: string | undefined;
  /** The bytes that the current socket has read. */
  readonly receivedBytes: number;
  /** True if the connection uses TLS. */
  readonly isEncrypted: boolean;
  /**
   * Registers a listener that is called synchronously with each status event. The library's public iterator
   * would report the event several event loop turns later.
   */
  onStatus(listener: (status: Status) => void): void;
  /**
   * Registers a listener for the text of each `-ERR` from the broker. The listener runs before the library
   * emits its status event. That event has only an error code, which doesn't tell which of the broker's
   * limits was exceeded.
   */
  onError(listener: (text: string) => void): void;
  /**
   * Registers a listener for the broker's pings. The library answers pings without emitting a status event.
   */
  onPing(listener: () => void): void;
  /**
   * Destroys the socket at once. The library itself would wait for pending writes, which a paused broker
   * never reads.
   */
  destroySocket(): void;
  /**
   * Makes each reconnect attempt end when the next attempt begins. By default the library lets a timed-out
   * attempt continue. If that attempt's socket connects later and then closes, the library thinks that the
   * working connection was lost, and opens a second connection. Messages then arrive twice, and the bytes of
   * both sockets get mixed.
   */
  endAbandonedAttempts(): void;
  /** Restores servers that the library removed because they did not answer its first attempt to connect. */
  restoreServers(servers: readonly string[]): void;
  /**
   * Copies the TLS server name of `first`, the broker of the initial connection, to the brokers that were
   * learned by gossip. By itself, the library knows a server name only if it has connected by that name.
   */
  setTlsServerNames(first: BrokerAddress): void;
  /** The brokers that the library may connect to, including those that a broker announced. */
  readonly servers: readonly BrokerAddress[];
  /**
   * Keeps reconnects working after the system clock was set back. The library measures the delay since its
   * last attempt with the system clock. So without this patch it would wait for as long as the clock was set
   * back.
   */
  ignoreClockChanges(): void;
  /**
   * Closes a connection whose broker doesn't respond, and reconnects. The unresponsive broker is tried last.
   */
  closeStaleConnection(): void;
  /** Writes published messages to the socket now, instead of at the end of the event loop turn. */
  flushNow(): void;
  /**
   * Makes the library keep retrying after a refused login. By default it would close the client permanently.
   */
  retryRefusedLogins(): void;
  /**
   * Makes the parser preallocate an exact-size buffer for a payload that arrives in several chunks. See
   * {@link reserveSplitPayloads}.
   */
  reserveSplitPayloads(): void;
}

interface BrokerSocket {
  readonly localAddress?: string;
  readonly bytesRead: number;
  /** Only sockets with TLS have it. */
  readonly encrypted?: boolean;
  destroy(): void;
}

interface ConnectionAttempt {
  /** If true, the library doesn't report the closing of this attempt's socket as a disconnect. */
  done: boolean;
  /** Set when TCP has connected, and again after the TLS handshake. */
  socket?: BrokerSocket | undefined;
}

/** The library's internal `ProtocolHandler`, reduced to the members that this file uses. */
interface NatsProtocolHandler {
  readonly connected: boolean;
  disconnect(): void;
  flushPending(): void;
  processPing(): void;
  processError(line: Uint8Array): void;
  /** The library creates a new parser for each socket. */
  parser: PayloadParser;
  /** The receivers of the library's status events. */
  readonly listeners: { push(status: Status): void; stop(): void }[];
  /** The library creates a new transport for each attempt to connect. */
  transport: ConnectionAttempt | undefined;
  readonly servers: {
    /** `lastConnect`: the time of the last attempt, in milliseconds since 1970; 0 means never. */
    getServers(): {
      /** The URL as it was configured or announced. */
      readonly src: string;
      /** The address as `host:port`. */
      readonly listen: string;
      readonly gossiped: boolean;
      tlsName: string;
      lastConnect: number;
    }[];
    getCurrentServer(): unknown;
    tlsName: string;
    addServer(url: string, gossiped: boolean): void;
  };
  /** The library calls `reconnectDelayHandler` before each attempt to reconnect. */
  readonly options: { ignoreAuthErrorAbort?: boolean; reconnectDelayHandler: () => number };
}

/**
 * @throws {TransportConfigurationError} The installed version of the library differs from the expected one.
 */
export function internalsOf(connection: NatsConnection): ClientInternals {
  const { protocol } = connection as NatsConnection & { readonly protocol?: Partial<NatsProtocolHandler> };
  if (!isProtocol(protocol)) {
    throw new TransportConfigurationError(
      "Cannot use this version of the nats package: 2.29.3 is expected",
      {},
    );
  }
  return {
    get connected() {
      return protocol.connected;
    },
    get localAddress() {
      return protocol.transport?.socket?.localAddress;
    },
    get receivedBytes() {
      return protocol.transport?.socket?.bytesRead ?? 0;
    },
    get isEncrypted() {
      return protocol.transport?.socket?.encrypted === true;
    },
    onStatus: (listener) => void protocol.listeners.push({ push: listener, stop: () => {} }),
    onError: (listener) => {
      const originalProcessError = protocol.processError.bind(protocol);
      protocol.processError = (line) => {
        listener(decodeUtf8(line));
        originalProcessError(line);
      };
    },
    onPing: (listener) => {
      const sendPong = protocol.processPing.bind(protocol);
      protocol.processPing = () => {
        sendPong();
        listener();
      };
    },
    destroySocket: () => protocol.transport?.socket?.destroy(),
    endAbandonedAttempts: () => {
      let { transport } = protocol;
      Object.defineProperty(protocol, "transport", {
        get: () => transport,
        set: (nextAttempt: ConnectionAttempt) => {
          if (transport !== undefined) abandonAttempt(transport);
          transport = nextAttempt;
        },
      });
    },
    get servers() {
      return protocol.servers
        .getServers()
        .map(({ src, listen, tlsName }) => ({ url: src, address: listen, tlsName }));
    },
    restoreServers: (servers) => {
      const knownUrls = new Set(protocol.servers.getServers().map(({ src }) => src));
      for (const server of servers) if (!knownUrls.has(server)) protocol.servers.addServer(server, false);
    },
    setTlsServerNames: ({ url, tlsName }) => {
      protocol.servers.tlsName ||= tlsName;
      for (const server of protocol.servers.getServers())
        if (server.gossiped || server.src === url) server.tlsName ||= tlsName;
    },
    ignoreClockChanges: () => {
      const originalDelayHandler = protocol.options.reconnectDelayHandler;
      protocol.options.reconnectDelayHandler = () => {
        const now = Date.now();
        for (const server of protocol.servers.getServers())
          if (server.lastConnect > now) server.lastConnect = 0;
        return originalDelayHandler();
      };
    },
    closeStaleConnection: () => {
      // The library tries its servers round-robin, but begins its first reconnect with the current broker. So
      // that broker is moved to the end of the list.
      const servers = protocol.servers.getServers();
      if (servers[0] === protocol.servers.getCurrentServer()) servers.push(servers.shift()!);
      protocol.disconnect();
    },
    flushNow: () => protocol.flushPending(),
    retryRefusedLogins: () => {
      protocol.options.ignoreAuthErrorAbort = true;
    },
    reserveSplitPayloads: () => {
      let { parser } = protocol;
      reserveSplitPayloads(parser);
      Object.defineProperty(protocol, "parser", {
        get: () => parser,
        set: (nextParser: PayloadParser) => reserveSplitPayloads((parser = nextParser)),
      });
    },
  };
}

function abandonAttempt(attempt: ConnectionAttempt): void {
  let { socket } = attempt;
  attempt.done = true;
  socket?.destroy();
  Object.defineProperty(attempt, "socket", {
    get: () => socket,
    set: (lateSocket: BrokerSocket | undefined) => (socket = lateSocket)?.destroy(),
  });
}

function isProtocol(protocol: Partial<NatsProtocolHandler> | undefined): protocol is NatsProtocolHandler {
  return (
    typeof protocol?.connected === "boolean" &&
    typeof protocol.disconnect === "function" &&
    typeof protocol.flushPending === "function" &&
    typeof protocol.processPing === "function" &&
    typeof protocol.processError === "function" &&
    typeof protocol.parser?.parse === "function" &&
    Array.isArray(protocol.listeners) &&
    typeof protocol.transport === "object" &&
    typeof protocol.servers?.getServers === "function" &&
    typeof protocol.servers.getCurrentServer === "function" &&
    typeof protocol.servers.addServer === "function" &&
    typeof protocol.options?.reconnectDelayHandler === "function"
  );
}

interface EndpointStats {
  /** Counts a request that began at this time, in milliseconds since 1970. */
  countLatency(startedAt: number): void;
  countError(error: Error): void;
}

/**
 * Returns the statistics of a service's endpoint. The library itself counts only the errors that a handler
 * throws, but our handlers respond asynchronously.
 */
export function endpointStatsOf(service: Service, endpointName: string): EndpointStats | undefined {
  const { handlers } = service as Service & {
    readonly handlers?: readonly { readonly name: string; readonly stats: EndpointStats }[];
  };
  return handlers?.find(({ name }) => name === endpointName)?.stats;
}

interface DiscoveryHandler {
  readonly sub: { callback: (error: Error | null, message: Msg) => void };
}

/**
 * Filters the discovery requests (`$SRV.*`) to which a service responds. The library would respond to any
 * reply subject.
 */
export function guardDiscovery(service: Service, accepts: (request: Msg) => boolean): void {
  for (const { sub } of (service as Service & { readonly internal: readonly DiscoveryHandler[] }).internal) {
    const respond = sub.callback;
    sub.callback = (error, request) => {
      if (error !== null || accepts(request)) respond(error, request);
    };
  }
}

interface RawMessage {
  /**
   * The parsed `MSG` or `HMSG` line. `hdr` is the offset in `_rdata` at which the headers end, or -1 if there
   * are none.
   */
  readonly _msg: { readonly hdr: number };
  /** The message's raw bytes: the headers, then the payload. */
  readonly _rdata: Uint8Array;
}

/**
 * Returns a message's headers as raw bytes. The library offers them only in decoded form, and its parser
 * isn't safe for untrusted input.
 */
export function rawHeaderBlock(message: Msg): Uint8Array | undefined {
  // An endpoint of a service gets a wrapped message.
  const { msg = message } = message as { readonly msg?: Msg };
  const { _msg, _rdata } = msg as unknown as RawMessage;
  return _msg.hdr > -1 ? _rdata.subarray(0, _msg.hdr) : undefined;
}
