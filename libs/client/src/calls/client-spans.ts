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
  readonly traceparent?: (() => string | undefined) | undefined;
  readonly traceKeys?: boolean | undefined;
  readonly traceErrors?: boolean | undefined;
}

/** The most bytes of a key that a span records. */
const KEY_BYTES_MAX = 1024;
const STATUS_ERROR = 2;
/** The most characters of an error's message, and of its stack, that a span records. */
const ERROR_CHARACTERS_MAX = 4000;

/** True inside the library's background loops, such as lease renewal. */
const IS_IN_BACKGROUND = new AsyncLocalStorage<boolean>();

/**
 * Makes the spans of one client, by OpenTelemetry's conventions for databases and messaging. Each `start`
 * method returns `undefined` if the application has neither a tracer nor a trace. No method throws, whatever
 * the application's tracer does.
 */
export class ClientSpans {
  /**
   * Caches the span name and attributes of each operation. The sampler needs them for a call outside a trace,
   * even if that call then gets no span.
   */
  readonly #spanStarts = new Map<string, SpanStart>();

  constructor(private readonly options: ClientSpansOptions) {}

  /**
   * Returns the caller's trace context, even if it is not sampled: the cluster must follow that sampling
   * decision too.
   */
  context(): string | undefined {
    const { traceparent } = this.options;
    if (traceparent === undefined) return ignoreErrors(activeTraceparent);
    const context = ignoreErrors(traceparent);
    return typeof context === "string" && TRACEPARENT.test(context) ? context : undefined;
  }

  /**
   * Starts long-running background work, such as lease renewals or a worker's search for jobs. Its calls get
   * no spans, so they don't flood the sampled trace in which it started.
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
    const parent = this.context();
    if (IS_IN_BACKGROUND.getStore() === true) return isSampled(parent) ? undefined : passThroughSpan(parent);
    if (!this.#shouldCreateSpan(parent)) return passThroughSpan(parent);
    const span = startClientSpan(this.#spanStarts.get(operation) ?? this.#createSpanStart(operation), parent);
    if (span !== undefined && request !== undefined) this.nameKey(span, request);
    return span;
  }

  startAdd(queue: string): ClientSpan | undefined {
    const parent = this.context();
    if (!this.#shouldCreateSpan(parent)) return passThroughSpan(parent);
    return startClientSpan(
      { name: `add ${queue}`, kind: "producer", attributes: messagingAttributes(queue, "add", "send") },
      parent,
    );
  }

  /**
   * Starts the span in which a worker processes a job.
   *
   * @param cause The trace context of the job's `add`.
   */
  startRun(queue: string, cause: string | undefined): ClientSpan | undefined {
    if (!this.#shouldCreateSpan(cause)) return passThroughSpan(cause);
    const attributes = messagingAttributes(queue, "process", "process");
    return startClientSpan(
      { name: `process ${queue}`, kind: "consumer", attributes, cause },
      cause,
      this.options.traceErrors,
    );
  }

  /**
   * Records the key in the span, if `traceKeys` is set.
   *
   * @param about A request, or its key.
   */
  nameKey(span: ClientSpan, about: BatchCall | Uint8Array): void {
    if (this.options.traceKeys === true && span.isRecording)
      span.set("quorate.key", formatKeyAttribute(about));
  }

  /**
   * Records a job's id in the span. An id that the application chose is as sensitive as a key, so by default
   * only the part that the library generated is recorded.
   */
  nameJob(span: ClientSpan | undefined, storedId: string, id: string): void {
    span?.set("messaging.message.id", this.options.traceKeys === true ? id : storedId.split("~", 1)[0]);
  }

  #createSpanStart(operation: string): SpanStart {
    const { cluster } = this.options;
    const name = spanNameOf(operation);
    const attributes = { "db.system.name": "quorate", "db.namespace": cluster, "db.operation.name": name };
    const start = { name: `${name} ${cluster}`, kind: "client", attributes } as const;
    this.#spanStarts.set(operation, start);
    return start;
  }

  /**
   * Returns whether to create a span. If the option `traceparent` is set, the application uses a tracer other
   * than OpenTelemetry.
   */
  #shouldCreateSpan(parent: string | undefined): boolean {
    return (
      this.options.traceparent === undefined && hasTracer() && (parent === undefined || isSampled(parent))
    );
  }
}

/**
 * A step of the client in a trace. Without a span of its own, it only passes on the context of its parent.
 */
export class ClientSpan {
  #hasEnded = false;

  constructor(
    /** The trace context to propagate to the work that this step causes. */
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

  /** Makes this step the parent of the spans and calls of `work`. */
  around<T>(work: () => T): T {
    return this.span === undefined ? inTrace(this.traceparent, work) : inSpan(this.span, work);
  }

  /** Runs `work` in this span, and ends the span with it. */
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
   * Adds the event `exception`. By default it has only the error's type and stack frames, because a message
   * may quote a payload.
   */
  recordError(error: unknown): void {
    if (!this.isRecording) return;
    ignoreErrors(() => {
      const { name = "_OTHER", message, stack = "" }: Partial<Error> = error instanceof Error ? error : {};
      const messageAttribute = this.showsMessages && {
        "exception.message": (message ?? String(error)).slice(0, ERROR_CHARACTERS_MAX),
      };
      const lines = this.showsMessages ? stack : stackFrames(stack, message);
      this.span!.addEvent("exception", {
        "exception.type": name,
        ...messageAttribute,
        ...(lines !== "" && { "exception.stacktrace": lines.slice(0, ERROR_CHARACTERS_MAX) }),
      });
    });
  }

  /** Ends the span with only the type of the error, because its message may quote a key or a value. */
  fail(error: unknown): void {
    const type = ignoreErrors(() => {
      if (!(error instanceof QuorateError)) return error instanceof Error ? error.name : undefined;
      this.set("db.response.status_code", error.code);
      if (error.outcome === "unknown") this.set("quorate.outcome", "unknown");
      return error.code;
    });
    this.end(type ?? "_OTHER");
  }

  /** Ends the span. Later calls do nothing. */
  end(errorType?: string): void {
    const { span } = this;
    if (span === undefined || this.#hasEnded) return;
    this.set("error.type", errorType);
    this.#hasEnded = true;
    ignoreErrors(() => {
      if (errorType !== undefined) span.setStatus({ code: STATUS_ERROR });
      span.end();
    });
  }
}

/**
 * Returns a stack trace without the message at its head, which may itself have lines that look like frames.
 */
function stackFrames(stack: string, message = ""): string {
  const lines = stack.replace(`: ${message}`, "").split("\n");
  return lines.filter((line) => line.startsWith("    at ")).join("\n");
}

function passThroughSpan(parent: string | undefined): ClientSpan | undefined {
  return parent === undefined ? undefined : new ClientSpan(parent);
}

function startClientSpan(
  start: SpanStart,
  parent: string | undefined,
  showsMessages?: boolean,
): ClientSpan | undefined {
  const span = ignoreErrors(() => startSpan(start));
  const traceparent = ignoreErrors(() => traceparentOf(span));
  if (traceparent === undefined) return passThroughSpan(parent);
  return new ClientSpan(
    traceparent,
    ignoreErrors(() => span!.isRecording()) === true ? span : undefined,
    showsMessages,
  );
}

function messagingAttributes(queue: string, name: string, type: string): Attributes {
  return {
    "messaging.system.name": "quorate",
    "messaging.destination.name": queue,
    "messaging.operation.name": name,
    "messaging.operation.type": type,
  };
}

function formatKeyAttribute(about: BatchCall | Uint8Array): string | undefined {
  const key = "kind" in about ? ignoreErrors(() => firstKeyOf(about)) : about;
  return key == null ? undefined : keyText(key.subarray(0, KEY_BYTES_MAX));
}

function firstKeyOf({ kind, bytes }: BatchCall): Uint8Array | null | undefined {
  const { RangeRequest, PutRequest, DeleteRangeRequest, TxnRequest } = etcdserverpb;
  if (kind === "compact") return undefined;
  if (kind !== "txn")
    return { range: RangeRequest, put: PutRequest, "delete-range": DeleteRangeRequest }[kind].decode(bytes)
      .key;
  const { compare, success } = TxnRequest.decode(bytes);
  const [first] = success;
  return (compare[0] ?? first?.requestRange ?? first?.requestPut ?? first?.requestDeleteRange)?.key;
}
