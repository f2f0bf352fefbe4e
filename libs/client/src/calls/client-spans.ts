import { AsyncLocalStorage } from "node:async_hooks";
import { keyText } from "@quorate/inspection";
import { etcdserverpb, spanNameOf, type BatchCall } from "@quorate/protocol";
import { QuorateError } from "../errors";
import {
  activeTraceparent,
  hasTracer,
  inSpan,
  inTrace,
  isSampled,
  ignoreErrors,
  startSpan,
  TRACEPARENT,
  traceparentOf,
  type Attributes,
  type Span,
  type SpanStart,
} from "./traces";

export interface ClientSpansOptions {
  readonly cluster: string;
  /** Returns the caller's W3C trace context, if the application uses a tracer other than OpenTelemetry. */
  readonly traceparent?: (() => string | undefined) | undefined;
  /** Whether spans record keys, and job ids that the application chose. */
  readonly traceKeys?: boolean | undefined;
  /** Whether spans record the error messages of failed jobs. */
  readonly traceErrors?: boolean | undefined;
}

/** The maximum number of bytes of a key that a span records. */
const TRACED_KEY_BYTES_MAX = 1024;
const OTEL_STATUS_ERROR = 2;
/** The maximum number of characters that a span records of an error's message, and of its stack. */
const ERROR_CHARACTERS_MAX = 4000;

/** True inside the library's background loops, such as lease renewal. */
const IS_IN_BACKGROUND = new AsyncLocalStorage<boolean>();

/**
 * Makes the spans of one client, by OpenTelemetry's conventions for databases and messaging. Each
 * `spanOptions` method returns `undefined` if the application has neither a tracer nor a trace. No method
 * throws, whatever the application's tracer does.
 */
export class ClientSpans {
  /**
   * Caches the span name and attributes of each operation. They are needed for every call outside a trace,
   * because OpenTelemetry's sampler reads them to decide whether to record a span.
   */
  readonly #spanStartsByOperation = new Map<string, SpanStart>();

  constructor(private readonly options: ClientSpansOptions) {}

  /**
   * Returns the caller's W3C trace context. The context is returned even if it is not sampled, because the
   * cluster must follow the same sampling decision.
   */
  context(): string | undefined {
    const { traceparent } = this.options;
    if (traceparent === undefined) return ignoreErrors(activeTraceparent);
    const callerTraceparent = ignoreErrors(traceparent);
    return typeof callerTraceparent === "string" && TRACEPARENT.test(callerTraceparent)
      ? callerTraceparent
      : undefined;
  }

  /**
   * Runs long-lived background work, such as lease renewals or a queue worker's search for jobs. The calls of
   * this work get no spans, so that they don't flood the trace in which the work was started.
   */
  inBackground<T>(work: () => T): T {
    return IS_IN_BACKGROUND.run(true, work);
  }

  /** Runs application code from inside background work, with spans enabled again. */
  inForeground<T>(work: () => T): T {
    return IS_IN_BACKGROUND.run(false, work);
  }

  /**
   * Starts the span of a call.
   *
   * @param operation Such as `etcdserverpb.KV/Put`.
   */
  startCall(operation: string, request?: BatchCall): ClientSpan | undefined {
    const parentTraceparent = this.context();
    if (IS_IN_BACKGROUND.getStore() === true)
      return isSampled(parentTraceparent) ? undefined : passThroughSpan(parentTraceparent);
    if (!this.#shouldCreateSpan(parentTraceparent)) return passThroughSpan(parentTraceparent);
    const span = startClientSpan(
      this.#spanStartsByOperation.get(operation) ?? this.#createSpanStart(operation),
      parentTraceparent,
    );
    if (span !== undefined && request !== undefined) this.nameKey(span, request);
    return span;
  }

  /** Starts the span for adding a job to a queue. */
  startAdd(queue: string): ClientSpan | undefined {
    const parentTraceparent = this.context();
    if (!this.#shouldCreateSpan(parentTraceparent)) return passThroughSpan(parentTraceparent);
    return startClientSpan(
      { name: `add ${queue}`, kind: "producer", attributes: messagingAttributes(queue, "add", "send") },
      parentTraceparent,
    );
  }

  /**
   * Starts the span in which a worker processes a job.
   *
   * @param producerTraceparent The trace context of the call that added the job.
   */
  startRun(queue: string, producerTraceparent: string | undefined): ClientSpan | undefined {
    if (!this.#shouldCreateSpan(producerTraceparent)) return passThroughSpan(producerTraceparent);
    const attributes = messagingAttributes(queue, "process", "process");
    return startClientSpan(
      { name: `process ${queue}`, kind: "consumer", attributes, cause: producerTraceparent },
      producerTraceparent,
      this.options.traceErrors,
    );
  }

  /** Records the key in the span, if the option `traceKeys` is set. */
  nameKey(span: ClientSpan, requestOrKey: BatchCall | Uint8Array): void {
    if (this.options.traceKeys === true && span.isRecording)
      span.set("quorate.key", formatKeyAttribute(requestOrKey));
  }

  /**
   * Records a job's id in the span. An id that the application chose is as sensitive as a key, so it is
   * recorded only with the option `traceKeys`. Otherwise the span gets the part of `storedId` before the `~`,
   * which the library generated.
   */
  nameJob(span: ClientSpan | undefined, storedId: string, id: string): void {
    span?.set("messaging.message.id", this.options.traceKeys === true ? id : storedId.split("~", 1)[0]);
  }

  #createSpanStart(operation: string): SpanStart {
    const { cluster } = this.options;
    const name = spanNameOf(operation);
    const attributes = { "db.system.name": "quorate", "db.namespace": cluster, "db.operation.name": name };
    const spanStart = { name: `${name} ${cluster}`, kind: "client", attributes } as const;
    this.#spanStartsByOperation.set(operation, spanStart);
    return spanStart;
  }

  /**
   * Returns whether to create an OpenTelemetry span. No span is created if the option `traceparent` is set,
   * because the application then uses another tracer.
   */
  #shouldCreateSpan(parentTraceparent: string | undefined): boolean {
    return (
      this.options.traceparent === undefined &&
      hasTracer() &&
      (parentTraceparent === undefined || isSampled(parentTraceparent))
    );
  }
}

/**
 * Wraps the OpenTelemetry span of one client operation. If the operation has no span of its own, this object
 * only propagates the parent's trace context.
 */
export class ClientSpan {
  #hasEnded = false;

  constructor(
    /** The W3C trace context to propagate to the work that this operation causes. */
    readonly traceparent: string,
    private readonly span?: Span,
    /** Whether {@link recordError} may include the error's message. */
    private readonly showsMessages = false,
  ) {}

  get isRecording(): boolean {
    return this.span !== undefined && !this.#hasEnded;
  }

  /** Sets an attribute. An empty string and 0 mean that the value is unknown, and are skipped. */
  set(name: string, value: string | number | undefined): void {
    if (value && this.isRecording) ignoreErrors(() => this.span!.setAttribute(name, value));
  }

  /**
   * Runs `work` with this span as the active span, so that it is the parent of the spans and calls of `work`.
   */
  around<T>(work: () => T): T {
    return this.span === undefined ? inTrace(this.traceparent, work) : inSpan(this.span, work);
  }

  /** Runs `work` with this span as the active span, and ends the span when `work` settles. */
  cover<T>(work: () => Promise<T>): Promise<T> {
    return this.until(this.around(work));
  }

  /** Ends the span when `result` settles. */
  async until<T>(result: Promise<T>): Promise<T> {
    try {
      return await result;
    } catch (error) {
      this.fail(error);
      throw error;
    } finally {
      this.end();
    }
  }

  /**
   * Adds an `exception` event to the span. By default the event has only the error's type and stack frames,
   * because the error's message may quote a payload.
   */
  recordError(error: unknown): void {
    if (!this.isRecording) return;
    ignoreErrors(() => {
      const { name = "_OTHER", message, stack = "" }: Partial<Error> = error instanceof Error ? error : {};
      const messageAttribute = this.showsMessages && {
        "exception.message": (message ?? String(error)).slice(0, ERROR_CHARACTERS_MAX),
      };
      const stackTrace = this.showsMessages ? stack : stackFrames(stack, message);
      this.span!.addEvent("exception", {
        "exception.type": name,
        ...messageAttribute,
        ...(stackTrace !== "" && { "exception.stacktrace": stackTrace.slice(0, ERROR_CHARACTERS_MAX) }),
      });
    });
  }

  /**
   * Ends the span as failed. Only the error's type is recorded, because the error's message may quote a key
   * or a value.
   */
  fail(error: unknown): void {
    const errorType = ignoreErrors(() => {
      if (!(error instanceof QuorateError)) return error instanceof Error ? error.name : undefined;
      this.set("db.response.status_code", error.code);
      if (error.outcome === "unknown") this.set("quorate.outcome", "unknown");
      return error.code;
    });
    this.end(errorType ?? "_OTHER");
  }

  /** Ends the span. Later calls do nothing. */
  end(errorType?: string): void {
    const { span } = this;
    if (span === undefined || this.#hasEnded) return;
    this.set("error.type", errorType);
    this.#hasEnded = true;
    ignoreErrors(() => {
      if (errorType !== undefined) span.setStatus({ code: OTEL_STATUS_ERROR });
      span.end();
    });
  }
}

/**
 * Returns only the frames of a stack trace. The error message is removed first, because it may itself have
 * lines that look like frames.
 */
function stackFrames(stack: string, message = ""): string {
  const lines = stack.replace(`: ${message}`, "").split("\n");
  return lines.filter((line) => line.startsWith("    at ")).join("\n");
}

/** Returns an object that records nothing, and only passes the parent's trace context on. */
function passThroughSpan(parentTraceparent: string | undefined): ClientSpan | undefined {
  return parentTraceparent === undefined ? undefined : new ClientSpan(parentTraceparent);
}

function startClientSpan(
  spanOptions: SpanStart,
  parentTraceparent: string | undefined,
  showsMessages?: boolean,
): ClientSpan | undefined {
  const span = ignoreErrors(() => startSpan(spanOptions));
  const traceparent = ignoreErrors(() => traceparentOf(span));
  if (traceparent === undefined) return passThroughSpan(parentTraceparent);
  return new ClientSpan(
    traceparent,
    ignoreErrors(() => span!.isRecording()) === true ? span : undefined,
    showsMessages,
  );
}

function messagingAttributes(queue: string, operationName: string, operationType: string): Attributes {
  return {
    "messaging.system.name": "quorate",
    "messaging.destination.name": queue,
    "messaging.operation.name": operationName,
    "messaging.operation.type": operationType,
  };
}

function formatKeyAttribute(requestOrKey: BatchCall | Uint8Array): string | undefined {
  const key = "kind" in requestOrKey ? ignoreErrors(() => firstKeyOf(requestOrKey)) : requestOrKey;
  return key == null ? undefined : keyText(key.subarray(0, TRACED_KEY_BYTES_MAX));
}

function firstKeyOf({ kind, bytes }: BatchCall): Uint8Array | null | undefined {
  const { RangeRequest, PutRequest, DeleteRangeRequest, TxnRequest } = etcdserverpb;
  if (kind === "compact") return undefined;
  if (kind !== "txn")
    return { range: RangeRequest, put: PutRequest, "delete-range": DeleteRangeRequest }[kind].decode(bytes)
      .key;
  const { compare, success } = TxnRequest.decode(bytes);
  const [firstOperation] = success;
  return (
    compare[0] ??
    firstOperation?.requestRange ??
    firstOperation?.requestPut ??
    firstOperation?.requestDeleteRange
  )?.key;
}
