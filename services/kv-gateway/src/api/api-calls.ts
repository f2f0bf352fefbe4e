import type { Clock, ActorRef } from "@quorate/base";
import { DecodeError } from "@quorate/protocol";
import { sampledContext, type Tracer } from "@quorate/telemetry";
import type { LeaderTracker } from "../routing/leader-tracker";
import { RoutedCall, type CallKind, type CallListener, type RoutedCallFields } from "../call/routed-call";
import {
  type Abandonable,
  type CallContext,
  type CallTrace,
  type ResponseCallback,
  fail,
} from "../call/api-method";
import type { FailureCode } from "../call/request-failure";
import type { LargeResponseDelivery } from "./large-response-delivery";

export interface ApiCallsOptions {
  /** The longest time that a call may take, in milliseconds, even if its caller would wait longer. */
  readonly requestTimeoutMs: number;
  /** The largest write, in bytes, counted with {@link PROPOSAL_OVERHEAD_BYTES}. */
  readonly maxRequestBytes: number;
}

export interface ApiCallsDependencies {
  readonly clock: Clock;
  readonly tracker: LeaderTracker;
  readonly newestSeen: { readonly revision: number };
  readonly tracer: Tracer;
  readonly largeResponses: LargeResponseDelivery;
  readonly listener?: CallListener;
}

/**
 * etcd adds this envelope before it compares the size of a request. It is counted here too, so both refuse
 * the same requests.
 */
export const PROPOSAL_OVERHEAD_BYTES = 24;

const NOTHING_TO_ABANDON: Abandonable = { abandon: () => undefined };

/** Turns the requests of all services into calls: checks, deadline, trace. */
export class ApiCalls {
  constructor(
    private readonly options: ApiCallsOptions,
    private readonly dependencies: ApiCallsDependencies,
  ) {}

  /**
   * Runs `start`, unless the caller requires a leader and none is known. A `DecodeError` in `start` fails the
   * call as `malformed`.
   *
   * @param start Returns the call that it began, the code of a failure, or nothing if there is no call to
   *   abandon.
   */
  runChecked(
    context: CallContext,
    done: ResponseCallback,
    start: () => Abandonable | FailureCode | void,
  ): Abandonable | undefined {
    if (failIfNoLeader(context, this.dependencies.tracker, done)) return undefined;
    try {
      const started = start() ?? NOTHING_TO_ABANDON;
      return typeof started === "string" ? fail(done, started) : started;
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      return fail(done, "malformed", error.message);
    }
  }

  isTooLarge(bytes: Uint8Array): boolean {
    return bytes.length + PROPOSAL_OVERHEAD_BYTES > this.options.maxRequestBytes;
  }

  begin<K extends CallKind>(
    kind: K,
    bytes: Uint8Array,
    context: CallContext,
    respond: ResponseCallback,
  ): RoutedCall<K> {
    const done: ResponseCallback = (outcome) => {
      if (outcome.kind === "failed" || outcome.parts === undefined) return respond(outcome);
      this.dependencies.largeResponses.deliver(outcome.bytes, outcome.parts, context, respond);
    };
    const startedAt = this.dependencies.clock.now();
    const deadline = startedAt + Math.min(context.timeoutMs, this.options.requestTimeoutMs);
    const { caller, certifiedName, stamp } = context;
    const address = context.client?.address;
    const service = context.client?.service;
    const { listener } = this.dependencies;
    const fields = {
      kind,
      minRevision: context.mayLag === true ? 0 : this.dependencies.newestSeen.revision,
      isRevisionHidden: context.mayLag,
      bytes,
      startedAt,
      deadline,
      caller,
      certifiedName,
      address,
      service,
      stamp,
      listener,
      done,
    };
    if (context.trace !== undefined) return this.#createTraced(fields, context.trace);
    const call = new RoutedCall(fields);
    call.writerTrace = sampledContext(context.traceparent);
    return call;
  }

  /** Begins a call that has no key, and sends it to the proposer or a reader. */
  send<K extends CallKind>(
    to: ActorRef<RoutedCall<K>>,
    kind: K,
    bytes: Uint8Array,
    context: CallContext,
    done: ResponseCallback,
  ): Abandonable {
    const call = this.begin(kind, bytes, context, done);
    to.tell(call);
    return call;
  }

  /**
   * Creates a traced call. It gets a span of its own if it is only one step of its request, such as a
   * transaction of a lock.
   */
  #createTraced<K extends CallKind>(fields: RoutedCallFields<K>, request: CallTrace): RoutedCall<K> {
    const { listener, tracer } = this.dependencies;
    const name = SPAN_NAMES[fields.kind];
    const step = name === request.name ? undefined : tracer.startSpan(name, request.context);
    const { context } = step ?? request;
    const call = new RoutedCall({
      ...fields,
      traceContext: context,
      listener: {
        valuesRewritten: (write, values) => listener?.valuesRewritten?.(write, values),
        ended: (ended, outcome) => {
          // Members trace a batch once. The other calls of the batch get a link to that trace.
          const batchContext = ended.attempt?.trace ?? context;
          if (batchContext !== context)
            tracer.startSpan("shared batch", context, undefined, { links: [batchContext] })?.end();
          if (outcome?.kind === "failed") step?.fail(outcome.failure.code);
          step?.end();
          listener?.ended(ended, outcome);
        },
      },
    });
    call.writerTrace = context;
    return call;
  }
}

const SPAN_NAMES: Readonly<Record<CallKind, string>> = {
  range: "kv.range",
  page: "kv.range-page",
  slice: "kv.range",
  put: "kv.put",
  "delete-range": "kv.delete-range",
  txn: "kv.txn",
  compact: "kv.compact",
  "lease-grant": "lease.grant",
  "lease-revoke": "lease.revoke",
  "keep-alive": "lease.keep-alive",
  "time-to-live": "lease.time-to-live",
  leases: "lease.leases",
  alarm: "maintenance.alarm",
  alarms: "maintenance.alarm",
  "lease-access": "lease.access",
  auth: "auth",
  quota: "quota.change",
  quotas: "quota.list",
};

/** Returns whether `request` can be decoded as that type. If not, it fails the call. */
export function checkDecodable(
  type: { decode(bytes: Uint8Array): unknown },
  request: Uint8Array,
  done: ResponseCallback,
): boolean {
  try {
    type.decode(request);
    return true;
  } catch (error) {
    fail(done, "malformed", String(error));
    return false;
  }
}

/** Returns whether the caller requires a leader and none is known. If so, it fails the call. */
export function failIfNoLeader(
  context: CallContext,
  tracker: LeaderTracker,
  done: ResponseCallback,
): boolean {
  if (!context.requireLeader || !tracker.isLeaderMissing) return false;
  fail(done, "no-leader");
  return true;
}
