import type { KeyRange } from "@quorate/mvcc";
import { DecodeError, decodeHeaderRevision, type AuditKind } from "@quorate/protocol";
import { guardTelemetry, telemetryFailed, traceIdsOf } from "@quorate/telemetry";
import type { Abandonable, ApiMethod, CallContext, CallObserver } from "../../call/api-method";
import { definiteFailure, type FailureCode, type RequestFailure } from "../../call/request-failure";
import {
  ENDED_STREAM_CALL,
  type StreamCall,
  type StreamMethod,
  type StreamSink,
} from "../../call/stream-method";
import type { CallOutcome } from "../../call/routed-call";
import type { AuditedRequest, AuditEntry, AuditOutcome } from "./audit-entry";
import type { AuditFilter } from "./audit-filter";
import type { AuditLog } from "./audit-log";
import { auditedKey, DESCRIBED_OPERATIONS, type DescribedOperation } from "./described-operations";

/** The failures of authentication and authorization. */
const DENIAL_CODES: ReadonlySet<FailureCode> = new Set([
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

/** Puts an entry into the audit log for each request that passes the filter, whatever its protocol. */
export class RequestAudit {
  constructor(
    /** Whether requests are refused while the audit log can't write its entries. */
    private readonly refusesWhenBehind: boolean,
    private readonly dependencies: RequestAuditDependencies,
  ) {}

  /**
   * Wraps a method so that its calls are audited.
   *
   * @param name A key of {@link DESCRIBED_OPERATIONS}, such as `etcdserverpb.KV/Put`.
   */
  method(name: string, method: ApiMethod): ApiMethod {
    const operation = findOperation(name);
    if (operation === undefined) return method;
    return (request, context, done) => {
      if (this.#mustRefuse(operation, request))
        return void done({ kind: "failed", failure: definiteFailure("audit-log-behind") });
      const call = new AuditedCall(operation, context, this.dependencies);
      const pendingCall = method(request, { ...context, observer: call }, (outcome) => {
        call.onOutcome(request, outcome);
        done(outcome);
      });
      return pendingCall && withAbandonListener(pendingCall, () => call.onCallerLeft(request));
    };
  }

  stream(name: string, method: StreamMethod): StreamMethod {
    const operation = findOperation(name);
    if (operation === undefined) return method;
    const streamOperation =
      operation.streams === "requests" ? { ...operation, hasPartEntries: true as const } : operation;
    return (context, sink) => {
      if (this.#mustRefuse(operation, EMPTY_REQUEST)) {
        sink.end(definiteFailure("audit-log-behind"));
        return ENDED_STREAM_CALL;
      }
      const call = new AuditedCall(streamOperation, context, this.dependencies);
      let firstRequest: Uint8Array | undefined;
      const auditedSink: StreamSink = {
        send: (response, followingBytes) => {
          if (operation.streams === "endlessly") call.onStreamResponse(firstRequest ?? EMPTY_REQUEST);
          return sink.send(response, followingBytes);
        },
        sendShared: (shared) => sink.sendShared(shared),
        pause: () => sink.pause(),
        resume: () => sink.resume(),
        end: (failure) => {
          call.ended(firstRequest ?? EMPTY_REQUEST, failure);
          sink.end(failure);
        },
      };
      const stream = method({ ...context, observer: call }, auditedSink);
      return {
        receive: (request) => {
          firstRequest ??= request;
          if (!this.#mustRefuse(operation, request) || !addsWatcher(operation, request))
            return stream.receive(request);
          // End the whole stream instead of refusing only this watcher. Clients don't retry a refused
          // watcher, but they reopen a stream that ends with UNAVAILABLE.
          stream.cancel();
          sink.end(definiteFailure("audit-log-behind"));
        },
        endOfRequests: () => stream.endOfRequests(),
        drained: () => stream.drained(),
        cancel: () => {
          call.onCallerLeft(firstRequest ?? EMPTY_REQUEST);
          stream.cancel();
        },
      } satisfies StreamCall;
    };
  }

  /**
   * True while requests that need an audit entry are refused, because the audit log can't write its entries.
   */
  get isRefusing(): boolean {
    return this.refusesWhenBehind && this.dependencies.log.isBehind;
  }

  #mustRefuse(operation: NamedOperation, request: Uint8Array): boolean {
    if (!this.isRefusing) return false;
    const needsEntry = guardTelemetry("auditing", () => {
      const kind = kindOf(operation, request);
      return kind !== undefined && this.dependencies.filter.wantsOperation(operation.name, kind);
    });
    return needsEntry ?? true;
  }
}

const EMPTY_REQUEST = new Uint8Array(0);

interface NamedOperation extends DescribedOperation {
  /** The method name without its service, such as `DeleteRange`. */
  readonly name: string;
}

/** Looks up an operation. Returns `undefined` for health checks, which are never recorded. */
function findOperation(name: string): NamedOperation | undefined {
  const described = DESCRIBED_OPERATIONS[name];
  return described && { ...described, name: name.slice(name.indexOf("/") + 1) };
}

function addsWatcher({ streams, describe }: DescribedOperation, request: Uint8Array): boolean {
  return (
    streams === "requests" && decodeOrUndefined(() => describe?.(request, undefined))?.keys !== undefined
  );
}

function withAbandonListener(pendingCall: Abandonable, onAbandon: () => void): Abandonable {
  return {
    abandon: () => {
      onAbandon();
      pendingCall.abandon();
    },
  };
}

/**
 * One audited request in flight. It gets one entry, when its outcome is known or its caller has disconnected.
 */
class AuditedCall implements CallObserver {
  #user: string | undefined;
  /**
   * True once a part of this request, such as a watcher or a call of a batch, was passed to the audit filter
   * on its own.
   */
  #hasRecordedParts = false;
  #hasSentResponse = false;
  #isFinished = false;

  constructor(
    private readonly operation: NamedOperation,
    private readonly context: CallContext,
    private readonly dependencies: RequestAuditDependencies,
  ) {}

  get user(): string | undefined {
    return this.#user ?? this.#parent?.user;
  }

  /** The enclosing audited call, such as a batch or a lock call, if this call is part of one. */
  get #parent(): AuditedCall | undefined {
    const { observer } = this.context;
    return observer instanceof AuditedCall ? observer : undefined;
  }

  identified(user: string): void {
    if (user !== "") this.#user = user;
  }

  watchChecked(range: KeyRange, refusal: FailureCode | undefined): void {
    this.#hasRecordedParts = true;
    const result: AuditResult =
      refusal === undefined ? { outcome: "ok" } : { outcome: "denied", error: refusal };
    this.#recordIfWanted(() => ({ keys: [auditedKey("watch", range)] }), "read", result);
  }

  onOutcome(request: Uint8Array, outcome: CallOutcome): void {
    if (outcome.kind === "failed") return this.ended(request, outcome.failure);
    if (this.#isFinished || this.operation.hasPartEntries === true) return;
    this.#isFinished = true;
    const { bytes, parts } = outcome;
    this.#recordOutcome(request, { outcome: "ok" }, bytes, parts === undefined);
  }

  /**
   * Called for each response of an endless stream, which runs until its caller disconnects. The first
   * response records the stream as successful. After that, the stream gets another entry only if its
   * permission is revoked.
   */
  onStreamResponse(request: Uint8Array): void {
    if (this.#isFinished || this.#hasSentResponse) return;
    this.#recordOutcome(request, { outcome: "ok" });
    this.#hasSentResponse = true;
  }

  ended(request: Uint8Array, failure: RequestFailure | undefined): void {
    if (
      this.#isFinished ||
      (this.operation.hasPartEntries === true && (failure === undefined || this.#hasRecordedParts))
    )
      return;
    this.#isFinished = true;
    this.#recordOutcome(request, failure === undefined ? { outcome: "ok" } : toAuditResult(failure));
  }

  /** Called when the caller stops waiting. Its request may have been carried out. */
  onCallerLeft(request: Uint8Array): void {
    if (this.#isFinished || this.operation.hasPartEntries === true) return;
    this.#isFinished = true;
    this.#recordOutcome(request, { outcome: "unknown", error: "caller-left" });
  }

  /**
   * Records the entry for this request.
   *
   * @param isComplete False if only the header of the response has arrived.
   */
  #recordOutcome(request: Uint8Array, result: AuditResult, response?: Uint8Array, isComplete = true): void {
    if (this.#hasSentResponse && result.outcome !== "denied") return;
    const { kind, describe } = this.operation;
    this.#recordIfWanted(
      () => describe?.(request, isComplete ? response : undefined) ?? {},
      typeof kind === "string" ? kind : () => kind(request),
      result,
      response,
    );
  }

  #recordIfWanted(
    describe: () => AuditedRequest,
    kind: AuditKind | (() => AuditKind),
    result: AuditResult,
    response?: Uint8Array,
  ): void {
    const { operation, user } = this;
    const { filter } = this.dependencies;
    const parent = this.#parent;
    if (parent !== undefined) parent.#hasRecordedParts = true;
    try {
      if (!filter.wants(operation.name, typeof kind === "string" ? kind : kind(), result.outcome, user))
        return;
      const requestDescription = describe();
      if (!filter.wantsKeys(requestDescription.keys)) return;
      const revision =
        response !== undefined && operation.hasHeader === true ? decodeHeaderRevision(response) : 0;
      this.#write(requestDescription, revision, result);
    } catch (error) {
      // A request that can't be decoded can't be described, and it had no effect.
      if (error instanceof DecodeError && result.outcome !== "ok") return;
      telemetryFailed("auditing", error);
      // After an unexpected error it may be unknown whether the filter selects this request. Record it
      // anyway, because an extra entry does less harm than a missing entry.
      guardTelemetry("auditing", () => this.#write({ incomplete: true }, 0, result));
    }
  }

  #write(
    requestDescription: AuditedRequest | Pick<AuditEntry, "incomplete">,
    revision: number,
    { outcome, error }: AuditResult,
  ): void {
    const { operation, user } = this;
    const { client, traceparent } = this.context;
    const parent = this.#parent;
    const traceId = traceparent === undefined ? undefined : traceIdsOf(traceparent)?.traceId;
    this.dependencies.log.record({
      ...(user !== undefined && { user }),
      ...client,
      operation: operation.name,
      ...(parent !== undefined &&
        parent.operation.hasPartEntries !== true && { within: parent.operation.name }),
      ...requestDescription,
      ...(revision > 0 && { revision }),
      outcome,
      ...(error !== undefined && { error }),
      ...(traceId !== undefined && { trace: traceId }),
    });
  }
}

interface AuditResult {
  readonly outcome: AuditOutcome;
  readonly error?: string;
}

function toAuditResult({ code, unknownOutcome }: RequestFailure): AuditResult {
  if (unknownOutcome) return { outcome: "unknown", error: code };
  return { outcome: DENIAL_CODES.has(code) ? "denied" : "failed", error: code };
}

function kindOf({ kind }: DescribedOperation, request: Uint8Array): AuditKind | undefined {
  return typeof kind === "string" ? kind : decodeOrUndefined(() => kind(request));
}

/** Runs `decode`, and returns `undefined` if the request can't be decoded. */
function decodeOrUndefined<T>(decode: () => T): T | undefined {
  try {
    return decode();
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
