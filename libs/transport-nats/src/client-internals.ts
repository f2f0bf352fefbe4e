import { decodeUtf8 } from "@quorate/base";
import type { Msg, NatsConnection, Service, Status } from "nats";
import { TransportConfigurationError } from "./errors";
import type { BrokerAddress } from "./options";
import { reserveSplitPayloads, type PayloadParser } from "./split-payload";

/**
 * Non-public parts of the `nats` package that we need. Checked when connecting. Written for version 2.29.3,
 * which is pinned: read `nats-base-client/protocol.js` again before an upgrade.
 */
export interface ClientInternals {
  /** True from a complete handshake until its socket ends. The public API does not tell this. */
  readonly connected: boolean;
  /** The address of this side of the connection. */
  readonly localAddress: string | undefined;
  /** The bytes that the current socket has read. */
  readonly receivedBytes: number;
  /** True if the connection uses TLS. */
  readonly isEncrypted: boolean;
  /** Called synchronously with each status. The public iterator reports it some turns later. */
  onStatus(listener: (status: Status) => void): void;
  /**
   * Called with the text of each `-ERR` of the broker, before the status event. That event has only a code,
   * which is the same for all limits.
   */
  onError(listener: (text: string) => void): void;
  /** Called with each ping of the broker, which the library answers without a status. */
  onPing(listener: () => void): void;
  /**
   * Destroys the socket at once. The library itself would wait for pending writes, which a paused broker
   * never reads.
   */
  destroySocket(): void;
  /**
   * Ends each attempt to reconnect when the next one begins. The library lets an attempt that has timed out
   * go on. If its socket connects later and then closes, the library takes that for the loss of the working
   * connection, and opens a second one beside it. Messages then arrive twice, and the bytes of both sockets
   * get mixed.
   */
  endAbandonedAttempts(): void;
  /** Restores servers that the library removed because they did not answer its first attempt to connect. */
  restoreServers(servers: readonly string[]): void;
  /**
   * Sets the TLS server name of the brokers that were learned by gossip. The library knows that name only if
   * it has connected by it.
   */
  setTlsServerNames(first: BrokerAddress): void;
  /** The brokers that the library may connect to, including those that a broker announced. */
  readonly servers: readonly BrokerAddress[];
  /**
   * Keeps reconnecting after the system clock was set back. The library waits some time after its last
   * attempt, measured with the system clock. So it would wait for as long as the clock was set back.
   */
  ignoreClockChanges(): void;
  /** Ends a connection whose broker doesn't answer, and connects again. It tries that broker last. */
  closeStaleConnection(): void;
  /** Writes published messages to the socket now, instead of at the end of the turn. */
  flushNow(): void;
  /** Retries after a refused login. The library would close the client for good. */
  retryRefusedLogins(): void;
  /** See {@link reserveSplitPayloads}. */
  reserveSplitPayloads(): void;
}

interface BrokerSocket {
  readonly localAddress?: string;
  readonly bytesRead: number;
  /** Only sockets with TLS have it. */
  readonly encrypted?: boolean;
  destroy(): void;
}

interface Attempt {
  /** If it is true, the attempt doesn't report the end of its socket. */
  done: boolean;
  /** Set when TCP has connected, and again after the TLS handshake. */
  socket?: BrokerSocket | undefined;
}

interface Protocol {
  readonly connected: boolean;
  disconnect(): void;
  flushPending(): void;
  processPing(): void;
  processError(line: Uint8Array): void;
  /** The library creates a new parser for each socket. */
  parser: PayloadParser;
  readonly listeners: { push(status: Status): void; stop(): void }[];
  /** The library creates a new transport for each attempt to connect. */
  transport: Attempt | undefined;
  readonly servers: {
    /** `lastConnect`: the time of the last attempt, in milliseconds since 1970; 0 means never. */
    getServers(): {
      readonly src: string;
      readonly listen: string;
      readonly gossiped: boolean;
      tlsName: string;
      lastConnect: number;
    }[];
    getCurrentServer(): unknown;
    tlsName: string;
    addServer(url: string, gossiped: boolean): void;
  };
  /** Called before each attempt to reconnect. */
  readonly options: { ignoreAuthErrorAbort?: boolean; reconnectDelayHandler: () => number };
}

/**
 * @throws {TransportConfigurationError} The installed version of the library differs from the expected one.
 */
export function internalsOf(connection: NatsConnection): ClientInternals {
  const { protocol } = connection as NatsConnection & { readonly protocol?: Partial<Protocol> };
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
      const handle = protocol.processError.bind(protocol);
      protocol.processError = (line) => {
        listener(decodeUtf8(line));
        handle(line);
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
        set: (next: Attempt) => {
          if (transport !== undefined) abandon(transport);
          transport = next;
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
      const delayMs = protocol.options.reconnectDelayHandler;
      protocol.options.reconnectDelayHandler = () => {
        const now = Date.now();
        for (const server of protocol.servers.getServers())
          if (server.lastConnect > now) server.lastConnect = 0;
        return delayMs();
      };
    },
    closeStaleConnection: () => {
      // The library goes through its list in turn, but begins its first reconnect with the broker that it
      // has.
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
        set: (next: PayloadParser) => reserveSplitPayloads((parser = next)),
      });
    },
  };
}

function abandon(attempt: Attempt): void {
  let { socket } = attempt;
  attempt.done = true;
  socket?.destroy();
  Object.defineProperty(attempt, "socket", {
    get: () => socket,
    set: (late: BrokerSocket | undefined) => (socket = late)?.destroy(),
  });
}

function isProtocol(protocol: Partial<Protocol> | undefined): protocol is Protocol {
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
export function endpointStatsOf(service: Service, endpoint: string): EndpointStats | undefined {
  const { handlers } = service as Service & {
    readonly handlers?: readonly { readonly name: string; readonly stats: EndpointStats }[];
  };
  return handlers?.find(({ name }) => name === endpoint)?.stats;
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
  /** `hdr`: the position where the headers end, or -1 if there are none. */
  readonly _msg: { readonly hdr: number };
  readonly _rdata: Uint8Array;
}

/**
 * Returns the headers as bytes. The library only gives them decoded, by a parser that isn't safe for
 * untrusted input.
 */
export function rawHeaderBlock(message: Msg): Uint8Array | undefined {
  // An endpoint of a service gets a wrapped message.
  const { msg = message } = message as { readonly msg?: Msg };
  const { _msg, _rdata } = msg as unknown as RawMessage;
  return _msg.hdr > -1 ? _rdata.subarray(0, _msg.hdr) : undefined;
}
