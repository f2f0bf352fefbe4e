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
  /** The maximum duration of a call, in milliseconds, even if the caller would wait longer. */
  readonly requestTimeoutMs: number;
  /** The maximum size of a write request, in bytes, including {@link PROPOSAL_OVERHEAD_BYTES}. */
  readonly maxRequestBytes: number;
}

export interface ApiCallsDependencies {
  readonly clock: Clock;
  readonly tracker: LeaderTracker;
  /** The newest revision that a client of this gateway has seen. */
  readonly newestSeen: { readonly revision: number };
  readonly tracer: Tracer;
  /** Delivers large responses, which are fetched from a member in parts. */
  readonly largeResponses: LargeResponseDelivery;
  readonly listener?: CallListener;
}

/**
 * The bytes that etcd adds to a request, by wrapping it for Raft, before it checks the size limit. The
 * gateway adds the same number, so that both reject the same requests.
 */
export const PROPOSAL_OVERHEAD_BYTES = 24;

const NOTHING_TO_CANCEL: Abandonable = { abandon: () => undefined };

/**
 * Turns the requests of all API services into calls that the gateway can route. Runs the common checks, and
 * gives each call a deadline and a trace.
 */
export class ApiCalls {
  constructor(
    private readonly options: ApiCallsOptions,
    private readonly dependencies: ApiCallsDependencies,
  ) {}

  /**
   * Runs `start`, unless the caller requires a leader and no leader is known. A `DecodeError` in `start`
   * fails the call as `malformed`.
   *
   * @param start Starts the work. Returns the started call so that it can be cancelled, or a failure code, or
   *   nothing if there is nothing to cancel.
   */
  runChecked(
    context: CallContext,
    done: ResponseCallback,
    start: () => Abandonable | FailureCode | void,
  ): Abandonable | undefined {
    if (failIfNoLeader(context, this.dependencies.tracker, done)) return undefined;
    try {
      const callOrFailureCode = start() ?? NOTHING_TO_CANCEL;
      return typeof callOrFailureCode === "string" ? fail(done, callOrFailureCode) : callOrFailureCode;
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
    const { caller, certifiedName: certificateName, stamp: orderingStamp } = context;
    const clientAddress = context.client?.address;
    const clientService = context.client?.service;
    const { listener } = this.dependencies;
    const callFields = {
      kind,
      minRevision: context.mayLag === true ? 0 : this.dependencies.newestSeen.revision,
      isRevisionHidden: context.mayLag,
      bytes,
      startedAt,
      deadline,
      caller,
      certifiedName: certificateName,
      address: clientAddress,
      service: clientService,
      stamp: orderingStamp,
      listener,
      done,
    };
    if (context.trace !== undefined) return this.#createTraced(callFields, context.trace);
    const call = new RoutedCall(callFields);
    call.writerTrace = sampledContext(context.traceparent);
    return call;
  }

  /** Begins a call that has no key, and sends it to the proposer or a reader. */
  send<K extends CallKind>(
    recipient: ActorRef<RoutedCall<K>>,
    kind: K,
    bytes: Uint8Array,
    context: CallContext,
    done: ResponseCallback,
  ): Abandonable {
    const call = this.begin(kind, bytes, context, done);
    recipient.tell(call);
    return call;
  }

  /**
   * Creates a traced call. The call gets its own span if it is only one step of its request, such as one
   * transaction of a lock request.
   */
  #createTraced<K extends CallKind>(fields: RoutedCallFields<K>, requestTrace: CallTrace): RoutedCall<K> {
    const { listener, tracer } = this.dependencies;
    const spanName = SPAN_NAMES[fields.kind];
    const stepSpan =
      spanName === requestTrace.name ? undefined : tracer.startSpan(spanName, requestTrace.context);
    const { context: traceContext } = stepSpan ?? requestTrace;
    const call = new RoutedCall({
      ...fields,
      traceContext,
      listener: {
        valuesRewritten: (write, values) => listener?.valuesRewritten?.(write, values),
        ended: (endedCall, outcome) => {
          // Calls are sent to a member in batches, and the member adds its spans to the trace of only one
          // call in the batch. Every other traced call in the batch gets a link to that trace.
          const batchContext = endedCall.attempt?.trace ?? traceContext;
          if (batchContext !== traceContext)
            tracer.startSpan("shared batch", traceContext, undefined, { links: [batchContext] })?.end();
          if (outcome?.kind === "failed") stepSpan?.fail(outcome.failure.code);
          stepSpan?.end();
          listener?.ended(endedCall, outcome);
        },
      },
    });
    call.writerTrace = traceContext;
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

/**
 * Returns whether `request` can be decoded as the protobuf message `type`. If not, the call is failed through
 * `done`.
 */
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

/**
 * Fails the call through `done` if the caller requires a leader and no leader is known. Returns true if the
 * call was failed.
 */
export function failIfNoLeader(
  context: CallContext,
  tracker: LeaderTracker,
  done: ResponseCallback,
): boolean {
  if (!context.requireLeader || !tracker.isLeaderMissing) return false;
  fail(done, "no-leader");
  return true;
}
