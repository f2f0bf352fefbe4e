import type { KeyRange } from "@quorate/mvcc";
import { DecodeError, headerRevisionOf, type AuditKind } from "@quorate/protocol";
import { contained, telemetryFailed, traceIdsOf } from "@quorate/telemetry";
import type { Abandonable, ApiMethod, CallContext, CallObserver } from "../../call/api-method";
import { definite, type FailureCode, type RequestFailure } from "../../call/request-failure";
import { ENDED, type StreamCall, type StreamMethod, type StreamSink } from "../../call/stream-method";
import type { CallOutcome } from "../../call/routed-call";
import type { AuditedRequest, AuditEntry, AuditOutcome } from "./audit-entry";
import type { AuditFilter } from "./audit-filter";
import type { AuditLog } from "./audit-log";
import { auditedKey, DESCRIBED_OPERATIONS, type DescribedOperation } from "./described-operations";

/** The failures with which a check of users and permissions ends. */
const DENIALS: ReadonlySet<FailureCode> = new Set([
  "permission-denied",
  "invalid-auth-token",
  "user-name-empty",
  "authentication-failed",
  "no-password-user",
]);

export interface RequestAuditDependencies {
  readonly log: Pick<AuditLog, "record" | "isBehind">;
  readonly filter: AuditFilter;
}

/** Puts an entry into the audit log for each request that the filter wants, whatever way it came. */
export class RequestAudit {
  constructor(
    /** Whether requests are refused while their entries can't be written. */
    private readonly refusesWhenBehind: boolean,
    private readonly dependencies: RequestAuditDependencies,
  ) {}

  /** @param name `etcdserverpb.KV/Put`: a key of {@link DESCRIBED_OPERATIONS}. */
  method(name: string, method: ApiMethod): ApiMethod {
    const operation = operationOf(name);
    if (operation === undefined) return method;
    return (request, context, done) => {
      if (this.#mustRefuse(operation, request))
        return void done({ kind: "failed", failure: definite("audit-log-behind") });
      const call = new AuditedCall(operation, context, this.dependencies);
      const pending = method(request, { ...context, observer: call }, (outcome) => {
        call.answered(request, outcome);
        done(outcome);
      });
      return pending && abandonable(pending, () => call.left(request));
    };
  }

  stream(name: string, method: StreamMethod): StreamMethod {
    const operation = operationOf(name);
    if (operation === undefined) return method;
    const streamed = operation.streams === "requests" ? { ...operation, inParts: true as const } : operation;
    return (context, sink) => {
      if (this.#mustRefuse(operation, NO_REQUEST)) {
        sink.end(definite("audit-log-behind"));
        return ENDED;
      }
      const call = new AuditedCall(streamed, context, this.dependencies);
      let first: Uint8Array | undefined;
      const audited: StreamSink = {
        send: (answer, followingBytes) => {
          if (operation.streams === "endlessly") call.served(first ?? NO_REQUEST);
          return sink.send(answer, followingBytes);
        },
        sendShared: (shared) => sink.sendShared(shared),
        pause: () => sink.pause(),
        resume: () => sink.resume(),
        end: (failure) => {
          call.ended(first ?? NO_REQUEST, failure);
          sink.end(failure);
        },
      };
      const stream = method({ ...context, observer: call }, audited);
      return {
        receive: (request) => {
          first ??= request;
          if (!this.#mustRefuse(operation, request) || !addsWatcher(operation, request))
            return stream.receive(request);
          // Clients give up a watcher that is refused by itself, but they open a stream again after UNAVAILABLE.
          stream.cancel();
          sink.end(definite("audit-log-behind"));
        },
        endOfRequests: () => stream.endOfRequests(),
        drained: () => stream.drained(),
        cancel: () => {
          call.left(first ?? NO_REQUEST);
          stream.cancel();
        },
      } satisfies StreamCall;
    };
  }

  get isRefusing(): boolean {
    return this.refusesWhenBehind && this.dependencies.log.isBehind;
  }

  #mustRefuse(operation: NamedOperation, request: Uint8Array): boolean {
    if (!this.isRefusing) return false;
    const needsEntry = contained("auditing", () => {
      const kind = kindOf(operation, request);
      return kind !== undefined && this.dependencies.filter.wantsOperation(operation.name, kind);
    });
    return needsEntry ?? true;
  }
}

const NO_REQUEST = new Uint8Array(0);

interface NamedOperation extends DescribedOperation {
  /** `DeleteRange` */
  readonly name: string;
}

/** Returns `undefined` for health checks, which are never recorded. */
function operationOf(name: string): NamedOperation | undefined {
  const described = DESCRIBED_OPERATIONS[name];
  return described && { ...described, name: name.slice(name.indexOf("/") + 1) };
}

function addsWatcher({ streams, describe }: DescribedOperation, request: Uint8Array): boolean {
  return streams === "requests" && decoded(() => describe?.(request, undefined))?.keys !== undefined;
}

function abandonable(pending: Abandonable, left: () => void): Abandonable {
  return {
    abandon: () => {
      left();
      pending.abandon();
    },
  };
}

/** One request on its way. It gets one entry, when its outcome is known or its caller has left. */
class AuditedCall implements CallObserver {
  #user: string | undefined;
  #hasParts = false;
  #isServed = false;
  #isOver = false;

  constructor(
    private readonly operation: NamedOperation,
    private readonly context: CallContext,
    private readonly dependencies: RequestAuditDependencies,
  ) {}

  get user(): string | undefined {
    return this.#user ?? this.#whole?.user;
  }

  /** The request that this one is a part of. */
  get #whole(): AuditedCall | undefined {
    const { observer } = this.context;
    return observer instanceof AuditedCall ? observer : undefined;
  }

  identified(user: string): void {
    if (user !== "") this.#user = user;
  }

  watchChecked(range: KeyRange, refusal: FailureCode | undefined): void {
    this.#hasParts = true;
    const result: Result = refusal === undefined ? { outcome: "ok" } : { outcome: "denied", error: refusal };
    this.#record(() => ({ keys: [auditedKey("watch", range)] }), "read", result);
  }

  answered(request: Uint8Array, outcome: CallOutcome): void {
    if (outcome.kind === "failed") return this.ended(request, outcome.failure);
    if (this.#isOver || this.operation.inParts === true) return;
    this.#isOver = true;
    const { bytes, parts } = outcome;
    this.#finish(request, { outcome: "ok" }, bytes, parts === undefined);
  }

  /** An endless stream sends a response. After the first one, only the loss of its permission gets a further entry. */
  served(request: Uint8Array): void {
    if (this.#isOver || this.#isServed) return;
    this.#finish(request, { outcome: "ok" });
    this.#isServed = true;
  }

  ended(request: Uint8Array, failure: RequestFailure | undefined): void {
    if (this.#isOver || (this.operation.inParts === true && (failure === undefined || this.#hasParts)))
      return;
    this.#isOver = true;
    this.#finish(request, failure === undefined ? { outcome: "ok" } : resultOf(failure));
  }

  /** The caller waits no longer. Its request may have been carried out. */
  left(request: Uint8Array): void {
    if (this.#isOver || this.operation.inParts === true) return;
    this.#isOver = true;
    this.#finish(request, { outcome: "unknown", error: "caller-left" });
  }

  /** @param isComplete False: only the header of the response has come. */
  #finish(request: Uint8Array, result: Result, answer?: Uint8Array, isComplete = true): void {
    if (this.#isServed && result.outcome !== "denied") return;
    const { kind, describe } = this.operation;
    this.#record(
      () => describe?.(request, isComplete ? answer : undefined) ?? {},
      typeof kind === "string" ? kind : () => kind(request),
      result,
      answer,
    );
  }

  #record(
    describe: () => AuditedRequest,
    kind: AuditKind | (() => AuditKind),
    result: Result,
    answer?: Uint8Array,
  ): void {
    const { operation, user } = this;
    const { filter } = this.dependencies;
    const whole = this.#whole;
    if (whole !== undefined) whole.#hasParts = true;
    try {
      if (!filter.wants(operation.name, typeof kind === "string" ? kind : kind(), result.outcome, user))
        return;
      const request = describe();
      if (!filter.wantsKeys(request.keys)) return;
      const revision = answer !== undefined && operation.hasHeader === true ? headerRevisionOf(answer) : 0;
      this.#write(request, revision, result);
    } catch (error) {
      // Nobody can say what a request is about that can't be decoded. It had no effect.
      if (error instanceof DecodeError && result.outcome !== "ok") return;
      telemetryFailed("auditing", error);
      // Whether the filter wants it may be unknown. An entry too many does less harm than a missing one.
      contained("auditing", () => this.#write({ incomplete: true }, 0, result));
    }
  }

  #write(
    request: AuditedRequest | Pick<AuditEntry, "incomplete">,
    revision: number,
    { outcome, error }: Result,
  ): void {
    const { operation, user } = this;
    const { client, traceparent } = this.context;
    const whole = this.#whole;
    const trace = traceparent === undefined ? undefined : traceIdsOf(traceparent)?.traceId;
    this.dependencies.log.record({
      ...(user !== undefined && { user }),
      ...client,
      operation: operation.name,
      ...(whole !== undefined && whole.operation.inParts !== true && { within: whole.operation.name }),
      ...request,
      ...(revision > 0 && { revision }),
      outcome,
      ...(error !== undefined && { error }),
      ...(trace !== undefined && { trace }),
    });
  }
}

interface Result {
  readonly outcome: AuditOutcome;
  readonly error?: string;
}

function resultOf({ code, unknownOutcome }: RequestFailure): Result {
  if (unknownOutcome) return { outcome: "unknown", error: code };
  return { outcome: DENIALS.has(code) ? "denied" : "failed", error: code };
}

function kindOf({ kind }: DescribedOperation, request: Uint8Array): AuditKind | undefined {
  return typeof kind === "string" ? kind : decoded(() => kind(request));
}

/** Returns `undefined` for a request that can't be decoded. */
function decoded<T>(decode: () => T): T | undefined {
  try {
    return decode();
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
