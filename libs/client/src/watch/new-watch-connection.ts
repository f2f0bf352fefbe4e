import type { Clock, Scheduler } from "@quorate/base";
import type { PublicSubjects } from "@quorate/protocol";
import type { Headers } from "@quorate/transport";
import type { StreamId, WatcherNumber } from "@quorate/watch";
import type { ClientTransport, WatchListener, WatchStream } from "../calls/client-transport";
import type { ClientSpan, ClientSpans } from "../calls/client-spans";
import type { RequestLogin } from "../calls/login-session";
import { OutageWarning } from "../calls/outage-warning";
import { RequestThrottle } from "../calls/request-throttle";
import type { KeySpace } from "../kv/key-space";
import { WatchConnection, type WatchThrottles } from "../calls/watch-connection";

/** The client's parts that a watch uses. */
export interface WatchPorts {
  readonly transport: ClientTransport;
  /** Sends the requests to open a stream. Default: `transport`. */
  readonly requests?: Pick<ClientTransport, "request"> | undefined;
  readonly pace?: WatchThrottles | undefined;
  readonly spans?: ClientSpans | undefined;
  readonly subjects: PublicSubjects;
  /** The keys that the watcher sees. */
  readonly keys: KeySpace;
  /** The prefix of the subjects on which events arrive. */
  readonly inboxPrefix: string;
  /** The header with the name of the client. */
  readonly named?: Headers | undefined;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** `undefined`: the client has no credentials. */
  readonly login?: RequestLogin | undefined;
  /** Returns 64 random bits at each call. */
  readonly randomId: () => bigint;
  /** @throws {QuorateError} CANCELLED: the client was closed. */
  readonly mustBeOpen: () => void;
}

/** The stream of a watch or informer that was refused before it began. */
export const NO_STREAM: WatchStream = {
  hasUnsentCommands: false,
  create: () => 0 as WatcherNumber,
  progress: () => undefined,
  consumed: () => undefined,
  close: () => undefined,
};

const WINDOW_BYTES = 1024 * 1024;
const HEARTBEAT_MS = 1000;
const ANSWER_MS = 1000;
/** Heartbeats slow down when a fan-out can't answer them all. The wait has a limit, because a fan-out closes a stream after 6 s of silence. */
const HEARTBEAT_WAIT_MS_MAX = 3000;

export function newWatchThrottles(clock: Clock): WatchThrottles {
  return { open: new RequestThrottle(clock), heartbeat: new RequestThrottle(clock, HEARTBEAT_WAIT_MS_MAX) };
}

/** Opens a watch stream: at the client address, or on the subjects that applications may use. */
export function newWatchConnection(ports: WatchPorts, listener: WatchListener): WatchStream {
  const span = ports.spans?.startCall("etcdserverpb.Watch/Create");
  return span === undefined ? connect(ports, listener) : connectIn(span, ports, listener);
}

/** The span ends with the first answer. Watchers that replace the first ones later are not in its trace. */
function connectIn(span: ClientSpan, ports: WatchPorts, listener: WatchListener): WatchStream {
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
    create: (spec, next) => {
      ports.spans!.nameKey(span, spec.range.key);
      return stream.create(spec, next, headers);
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
  const { transport, subjects, inboxPrefix, randomId } = ports;
  if ("openWatch" in transport) return transport.openWatch(listener, ports.login);
  const name = randomId().toString(36);
  return new WatchConnection(
    {
      named: ports.named,
      openSubject: subjects.api("watch", "create"),
      controlSubject: (source) => subjects.watchStream(source),
      get deliverSubject() {
        return `${transport.inboxPrefix?.() ?? inboxPrefix}.${name}`;
      },
      windowBytes: WINDOW_BYTES,
      heartbeatMs: HEARTBEAT_MS,
      answerMs: ANSWER_MS,
    },
    {
      ...ports,
      transport,
      drained: () => transport.flush(),
      newStreamId: () => randomId() as StreamId,
      consumer: (items, delivery, _origin, traces) => listener.receive(items, delivery, traces),
      refused: listener.failed,
      interrupted: listener.interrupted,
      outage: new OutageWarning("A watch", ports.clock),
    },
  );
}
