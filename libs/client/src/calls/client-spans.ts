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
  quietly,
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

/** A span has at most so many bytes of a key. */
const KEY_BYTES_MAX = 1024;
const STATUS_ERROR = 2;
/** A span has at most so many characters of an error's message, and of its stack. */
const ERROR_CHARACTERS_MAX = 4000;

/** True within the library's own loops. */
const IS_IN_BACKGROUND = new AsyncLocalStorage<boolean>();

/**
 * Makes the spans of one client, by OpenTelemetry's conventions for databases and messaging. Each `start` method returns `undefined` if
 * the application has neither a tracer nor a trace. No method throws, whatever the application's tracer does.
 */
export class ClientSpans {
  /** By operation. A call outside a trace needs this for the sampler, even if it then gets no span. */
  readonly #starts = new Map<string, SpanStart>();

  constructor(private readonly options: ClientSpansOptions) {}

  /** Returns the trace context of the code that calls, also if it is not sampled: the cluster must follow that decision too. */
  context(): string | undefined {
    const { traceparent } = this.options;
    if (traceparent === undefined) return quietly(activeTraceparent);
    const given = quietly(traceparent);
    return typeof given === "string" && TRACEPARENT.test(given) ? given : undefined;
  }

  /**
   * Begins work that goes on for ever, such as renewals, or a worker's search for jobs. Its calls have no spans, and don't fill the sampled trace
   * in which it began.
   */
  inBackground<T>(work: () => T): T {
    return IS_IN_BACKGROUND.run(true, work);
  }

  /** Calls the application from such work. */
  inForeground<T>(work: () => T): T {
    return IS_IN_BACKGROUND.run(false, work);
  }

  /** @param operation `etcdserverpb.KV/Put` */
  startCall(operation: string, request?: BatchCall): ClientSpan | undefined {
    const parent = this.context();
    if (IS_IN_BACKGROUND.getStore() === true) return isSampled(parent) ? undefined : passing(parent);
    if (!this.#makesSpan(parent)) return passing(parent);
    const span = started(this.#starts.get(operation) ?? this.#describe(operation), parent);
    if (span !== undefined && request !== undefined) this.nameKey(span, request);
    return span;
  }

  startAdd(queue: string): ClientSpan | undefined {
    const parent = this.context();
    if (!this.#makesSpan(parent)) return passing(parent);
    return started(
      { name: `add ${queue}`, kind: "producer", attributes: messaging(queue, "add", "send") },
      parent,
    );
  }

  /** @param cause The trace context of the job's `add`. */
  startRun(queue: string, cause: string | undefined): ClientSpan | undefined {
    if (!this.#makesSpan(cause)) return passing(cause);
    const attributes = messaging(queue, "process", "process");
    return started(
      { name: `process ${queue}`, kind: "consumer", attributes, cause },
      cause,
      this.options.traceErrors,
    );
  }

  /** @param about A request, or its key. */
  nameKey(span: ClientSpan, about: BatchCall | Uint8Array): void {
    if (this.options.traceKeys === true && span.isRecording) span.set("quorate.key", keyOf(about));
  }

  /** An id that the application has chosen tells as much as a key. So by default a span has only the part that the library has made. */
  nameJob(span: ClientSpan | undefined, storedId: string, id: string): void {
    span?.set("messaging.message.id", this.options.traceKeys === true ? id : storedId.split("~", 1)[0]);
  }

  #describe(operation: string): SpanStart {
    const { cluster } = this.options;
    const name = spanNameOf(operation);
    const attributes = { "db.system.name": "quorate", "db.namespace": cluster, "db.operation.name": name };
    const start = { name: `${name} ${cluster}`, kind: "client", attributes } as const;
    this.#starts.set(operation, start);
    return start;
  }

  /** The option `traceparent` means that another tracer than OpenTelemetry has the trace. */
  #makesSpan(parent: string | undefined): boolean {
    return (
      this.options.traceparent === undefined && hasTracer() && (parent === undefined || isSampled(parent))
    );
  }
}

/** A step of the client in a trace. Without a span of its own, it only passes on the context of its parent. */
export class ClientSpan {
  #isOver = false;

  constructor(
    /** The context for what this step causes. */
    readonly traceparent: string,
    private readonly span?: Span,
    /** Whether {@link recordError} may tell the message. */
    private readonly showsMessages = false,
  ) {}

  get isRecording(): boolean {
    return this.span !== undefined && !this.#isOver;
  }

  /** An empty text and 0 mean that the value is unknown. */
  set(name: string, value: string | number | undefined): void {
    if (value && this.isRecording) quietly(() => this.span!.setAttribute(name, value));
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

  /** Adds the event `exception`. By default it has the error's type and the lines of code, because a message may quote a payload. */
  recordError(error: unknown): void {
    if (!this.isRecording) return;
    quietly(() => {
      const { name = "_OTHER", message, stack = "" }: Partial<Error> = error instanceof Error ? error : {};
      const shown = this.showsMessages && {
        "exception.message": (message ?? String(error)).slice(0, ERROR_CHARACTERS_MAX),
      };
      const lines = this.showsMessages ? stack : framesOf(stack, message);
      this.span!.addEvent("exception", {
        "exception.type": name,
        ...shown,
        ...(lines !== "" && { "exception.stacktrace": lines.slice(0, ERROR_CHARACTERS_MAX) }),
      });
    });
  }

  /** Ends the span with only the type of the error, because its message may quote a key or a value. */
  fail(error: unknown): void {
    const type = quietly(() => {
      if (!(error instanceof QuorateError)) return error instanceof Error ? error.name : undefined;
      this.set("db.response.status_code", error.code);
      if (error.outcome === "unknown") this.set("quorate.outcome", "unknown");
      return error.code;
    });
    this.end(type ?? "_OTHER");
  }

  /** Only the first end counts. */
  end(errorType?: string): void {
    const { span } = this;
    if (span === undefined || this.#isOver) return;
    this.set("error.type", errorType);
    this.#isOver = true;
    quietly(() => {
      if (errorType !== undefined) span.setStatus({ code: STATUS_ERROR });
      span.end();
    });
  }
}

/** Returns a stack trace without the message at its head, which may itself have lines that look like frames. */
function framesOf(stack: string, message = ""): string {
  const lines = stack.replace(`: ${message}`, "").split("\n");
  return lines.filter((line) => line.startsWith("    at ")).join("\n");
}

function passing(parent: string | undefined): ClientSpan | undefined {
  return parent === undefined ? undefined : new ClientSpan(parent);
}

function started(
  start: SpanStart,
  parent: string | undefined,
  showsMessages?: boolean,
): ClientSpan | undefined {
  const span = quietly(() => startSpan(start));
  const traceparent = quietly(() => traceparentOf(span));
  if (traceparent === undefined) return passing(parent);
  return new ClientSpan(
    traceparent,
    quietly(() => span!.isRecording()) === true ? span : undefined,
    showsMessages,
  );
}

function messaging(queue: string, name: string, type: string): Attributes {
  return {
    "messaging.system.name": "quorate",
    "messaging.destination.name": queue,
    "messaging.operation.name": name,
    "messaging.operation.type": type,
  };
}

function keyOf(about: BatchCall | Uint8Array): string | undefined {
  const key = "kind" in about ? quietly(() => firstKeyOf(about)) : about;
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
