import type { Clock, Scheduler } from "@quorate/base";
import type { PublicSubjects } from "@quorate/protocol";
import type { Headers } from "@quorate/transport";
import type { StreamId, WatcherNumber } from "@quorate/watch";
import type { ClientTransport, WatchListener, WatchStream } from "../calls/client-transport";
import type { ClientSpan, ClientSpans } from "../calls/client-spans";
import type { RequestLogin } from "../calls/login-session";
import { OutageWarning } from "../calls/outage-warning";
import type { Requests } from "../calls/transport-failure";
import type { KeySpace } from "../kv/key-space";
import { WatchConnection } from "../calls/watch-connection";
import type { WatchThrottles } from "../policy/call-policy";
import { MovingTransport } from "../policy/moving-transport";
import { RestoreCheck, type KnownStore } from "./restore-check";

/** The parts of the client that a watch depends on. */
export interface WatchPorts {
  readonly transport: ClientTransport;
  /** Sends the requests to open a stream. Default: `transport`. */
  readonly requests?: Requests | undefined;
  /** Throttles the watch's messages when a fan-out can't keep up. */
  readonly pace?: WatchThrottles | undefined;
  /**
   * Called when no fan-out has accepted the request to open the stream. The client may then move to another
   * broker.
   */
  readonly unserved?: (() => void) | undefined;
  /**
   * What the client knows about the store's identity and revision. It is used to detect a restore from a
   * backup. If it is omitted, a restore isn't noticed.
   */
  readonly store?: KnownStore | undefined;
  /** Creates the tracing spans of calls. */
  readonly spans?: ClientSpans | undefined;
  readonly subjects: PublicSubjects;
  /** The namespace in which the watcher sees keys. */
  readonly keys: KeySpace;
  /** The prefix of the subjects on which events arrive. */
  readonly inboxPrefix: string;
  /** The message headers that carry the client's name. */
  readonly named?: Headers | undefined;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** The login state. `undefined` if the client has no credentials. */
  readonly login?: RequestLogin | undefined;
  /** Returns 64 random bits at each call. */
  readonly randomId: () => bigint;
  /**
   * Checks that the client is still open.
   *
   * @throws {QuorateError} CANCELLED: the client was closed.
   */
  readonly mustBeOpen: () => void;
  /** Returns the error with which the connection has closed for good, or `undefined` if there is none. */
  readonly failure?: (() => Error | undefined) | undefined;
}

/** A no-op stream, for a watch or informer that failed before it started. */
export const NO_STREAM: WatchStream = {
  hasUnsentCommands: false,
  create: () => 0 as WatcherNumber,
  progress: () => undefined,
  consumed: () => undefined,
  close: () => undefined,
};

const FLOW_CONTROL_WINDOW_BYTES = 1024 * 1024;
const HEARTBEAT_MS = 1000;
const HEARTBEAT_TIMEOUT_MS = 1000;

/**
 * Opens a watch stream: either directly at a member's client address, or through the broker on the public
 * subjects.
 */
export function newWatchConnection(ports: WatchPorts, listener: WatchListener): WatchStream {
  const span = ports.spans?.startCall("etcdserverpb.Watch/Create");
  return span === undefined ? connect(ports, listener) : connectInSpan(span, ports, listener);
}

/**
 * Opens a watch stream inside a tracing span, which ends with the first response. Watchers that are created
 * after that response are not part of the trace.
 */
function connectInSpan(span: ClientSpan, ports: WatchPorts, listener: WatchListener): WatchStream {
  let headers: Headers | undefined = { traceparent: span.traceparent };
  const stream = connect(ports, {
    ...listener,
    receive: (items, delivery, traces) => {
      headers = undefined;
      span.end();
      listener.receive(items, delivery, traces);
    },
    failed: (error) => {
      span.fail(error);
      listener.failed(error);
    },
  });
  span.set("user.name", ports.login?.user);
  return {
    get hasUnsentCommands() {
      return stream.hasUnsentCommands;
    },
    create: (spec, startRevision) => {
      ports.spans!.nameKey(span, spec.range.key);
      return stream.create(spec, startRevision, headers);
    },
    progress: stream.progress.bind(stream),
    consumed: stream.consumed.bind(stream),
    close: () => {
      span.end();
      stream.close();
    },
  };
}

function connect(ports: WatchPorts, listener: WatchListener): WatchStream {
  const { transport, subjects, inboxPrefix, randomId, store } = ports;
  if ("openWatch" in transport) return transport.openWatch(listener, ports.login);
  const inboxToken = randomId().toString(36);
  const outageWarning = new OutageWarning("A watch", ports.clock);
  let isClosed = false;
  const close = (): void => {
    isClosed = true;
    connection.close();
  };
  const onRestored = (revision: number): void => {
    if (isClosed) return;
    close();
    listener.restored(revision);
  };
  const restoreCheck = store && new RestoreCheck(store, ports.clock, onRestored);
  const connection: WatchConnection = new WatchConnection(
    {
      named: ports.named,
      openSubject: subjects.api("watch", "create"),
      controlSubject: (source) => subjects.watchStream(source),
      get deliverSubject() {
        // The subject changes when the client moves to another broker, which makes the stream reopen at once.
        // Reopening is needed because the stream's old fan-out is probably unreachable from the new broker.
        const moveSuffix =
          transport instanceof MovingTransport && transport.moves > 0 ? `-${transport.moves}` : "";
        return `${transport.inboxPrefix?.() ?? inboxPrefix}.${inboxToken}${moveSuffix}`;
      },
      windowBytes: FLOW_CONTROL_WINDOW_BYTES,
      heartbeatMs: HEARTBEAT_MS,
      answerMs: HEARTBEAT_TIMEOUT_MS,
    },
    {
      ...ports,
      transport,
      drained: () => transport.flush(),
      newStreamId: () => randomId() as StreamId,
      consumer: (items, delivery, _origin, traces) => listener.receive(items, delivery, traces),
      refused: listener.failed,
      interrupted: listener.interrupted,
      lost: () => restoreCheck?.interrupted(),
      accepts: (origin, revision) => restoreCheck?.accepts(origin, revision) ?? true,
      outage: {
        succeeded: () => outageWarning.succeeded(),
        failed: (reason) => {
          outageWarning.failed(reason);
          ports.unserved?.();
        },
      },
    },
  );
  return {
    get hasUnsentCommands() {
      return connection.hasUnsentCommands;
    },
    create: (spec, startRevision, headers) => {
      restoreCheck?.recordStartRevision(startRevision);
      return connection.create(spec, startRevision, headers);
    },
    progress: (watchers) => connection.progress(watchers),
    consumed: (delivery) => connection.consumed(delivery),
    close,
  };
}
