import { EMPTY_BYTES, piecesOf, releaseBuffer } from "@quorate/base";
import { QUORATE_VERSION } from "@quorate/telemetry";
import {
  headerOf,
  NotConnectedError,
  type Headers,
  type InboundMessage,
  type InstanceOptions,
  type PublishOptions,
  type ServiceEndpoint,
  type ServiceHandle,
  type Transport,
  takesParts,
  serviceErrorHeaders,
} from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import { invalidTimeoutText, parseGrpcTimeoutMs } from "@quorate/grpc";
import {
  callerFromReplySubject,
  SERVICE_NAME,
  SERVICE_QUEUE,
  parseServiceHeader,
  WRITE_SEQUENCE_HEADER,
  parseWriteSequence,
  type ApiService,
} from "@quorate/protocol";
import { parseAuthorization } from "@quorate/tokens";
import { PACED_BYTES_MIN, type ApiMethod, type CallContext } from "../../call/api-method";
import {
  definiteFailure,
  type RequestFailure,
  publicTextOf,
  staleWrite,
  toClientStatus,
  toFailureIdentity,
  type FailureListener,
} from "../../call/request-failure";
import { isBudgeted, type CallOutcome } from "../../call/routed-call";
import { retryAfter } from "../http/responses";
import { jsonMethod } from "../../call/json-method";
import { type NatsMethod, requestFieldsOf } from "./api-methods";
import { rangeTooLargeFailure, responseTooLargeFailure } from "./response-too-large";

/** What the gateway must know about the sender of a NATS request in order to respond. */
export interface NatsCaller {
  /** The NATS subject on which the caller expects the response. */
  readonly reply: string;
  /**
   * True if the client accepts a response in several messages. False for a plain NATS client, which needs a
   * single message.
   */
  readonly takesParts: boolean;
  /** Counts the request as failed in the NATS service statistics. `reason` is visible to all NATS clients. */
  readonly countError: (reason: string) => void;
}

type OkOutcome = Extract<CallOutcome, { readonly kind: "ok" }>;

/** The broker spreads calls over the gateways in this queue group. */
const QUEUE_GROUP = SERVICE_QUEUE.gateway;

/** The API services that gateways serve. The service `watch` is served by the watch fan-out instead. */
const SERVICES: readonly ApiService[] = ["kv", "cluster", "maintenance", "lease", "auth", "lock", "election"];

/**
 * The services for which a client may send all its calls to one gateway. Calls of the other services are
 * always load-balanced, because each gateway has its own limits for locks, elections and logins.
 */
const STICKY_SERVICES: readonly ApiService[] = ["kv", "lease"];

/** The services with methods that a member can serve without a quorum. */
const SERVICES_WITH_LOCAL_READS: readonly ApiService[] = ["kv", "cluster", "maintenance"];

/**
 * The parser options and response headers for each JSON encoding. Parsing is strict: it refuses mistakes that
 * etcd would ignore.
 */
const JSON_ENCODINGS = {
  json: { options: { strict: true }, headers: { "Content-Type": "application/json" } },
  "text-json": { options: { strict: true, text: true }, headers: { "Content-Type": "text/json" } },
} as const;

type JsonEncoding = (typeof JSON_ENCODINGS)[keyof typeof JSON_ENCODINGS];

/**
 * The callbacks that decide which NATS clients send their requests to this gateway. See `ServiceEndpoint` and
 * `InstanceOptions`.
 */
export type ClientAffinity = Pick<ServiceEndpoint, "takesOwnClients" | "takesOwnReads"> &
  Partial<Pick<InstanceOptions, "state" | "sawRequestOfGroup">> & {
    /**
     * Returns the current write epoch, if it is known. The client library must send this epoch with its
     * writes, so that the leader can reject late writes.
     */
    readonly epoch?: () => string | undefined;
  };

type NatsRequestHandler = (message: InboundMessage, caller: NatsCaller) => void;

/**
 * Serves the API on NATS subjects, in protobuf or JSON, as a NATS micro-service that appears in service
 * discovery.
 *
 * Each service has a single subscription to `<service>.*`. A subscription per method plus a wildcard for
 * unknown methods would not work: the broker picks any matching subscription of the queue group, so the
 * wildcard would get half of all calls.
 */
export class NatsApi {
  #serviceHandle: ServiceHandle | undefined;

  constructor(
    private readonly transport: Transport,
    /** The metadata that NATS service discovery shows for this service, such as the cluster's name. */
    private readonly metadata: Readonly<Record<string, string>>,
    private readonly subjects: Subjects,
    private readonly methods: readonly NatsMethod[],
    /** Called for each call that failed. */
    private readonly failed: FailureListener,
    private readonly affinity: ClientAffinity = {},
  ) {}

  /**
   * Subscribes to the API's subjects. Resolves when the broker has confirmed the subscriptions, or when the
   * connection is lost. In that case the transport subscribes again after it reconnects.
   */
  async start(): Promise<void> {
    this.#serviceHandle = await this.transport.serve({
      name: SERVICE_NAME.gateway,
      version: QUORATE_VERSION,
      description: "The key-value API of a Quorate cluster: etcd's requests over NATS, in protobuf or JSON.",
      queue: QUEUE_GROUP,
      metadata: this.metadata,
      endpoints: SERVICES.map((service) => ({
        name: service,
        subject: this.subjects.api(service, "*"),
        metadata: requestFieldsOf(this.methods.filter((method) => method.service === service)),
        takesOwnClients: STICKY_SERVICES.includes(service) ? this.affinity.takesOwnClients : undefined,
        takesOwnReads: SERVICES_WITH_LOCAL_READS.includes(service) ? this.affinity.takesOwnReads : undefined,
        instance: this.#instanceOptions(service),
        handler: this.#createDispatcher(service),
      })),
    });
    await this.transport.flush().catch((error: unknown) => {
      if (!(error instanceof NotConnectedError)) throw error;
    });
  }

  /** Stops accepting calls. Running calls still get their responses. Idempotent. */
  async stop(): Promise<void> {
    const handle = this.#serviceHandle;
    this.#serviceHandle = undefined;
    await handle?.stop();
  }

  #instanceOptions(service: ApiService): InstanceOptions {
    const { state = () => "ready", sawRequestOfGroup } = this.affinity;
    const methods = this.methods.filter((method) => method.service === service);
    return {
      subjects: methods.map(({ method }) => this.subjects.api(service, method)),
      state: () => {
        const currentState = state();
        return currentState === "ready" && !STICKY_SERVICES.includes(service) ? "spread" : currentState;
      },
      sawRequestOfGroup,
    };
  }

  #createDispatcher(service: ApiService): ServiceEndpoint["handler"] {
    const handlers = new Map<string, NatsRequestHandler>();
    for (const method of this.methods) {
      if (method.service === service) handlers.set(method.method, this.#createHandler(method));
    }
    return (message, countError) => {
      const { reply } = message;
      // A request without a reply subject is not executed, because its caller could not tell a failed call
      // from a lost call.
      if (reply === undefined) return;
      const caller = { reply, takesParts: takesParts(message), countError };
      const method = message.subject.slice(message.subject.lastIndexOf(".") + 1);
      const handler = handlers.get(method);
      if (handler !== undefined) return handler(message, caller);
      this.#fail(
        `${service}.*`,
        caller,
        definiteFailure("unimplemented", `unknown method ${service}.${method}`),
      );
    };
  }

  #createHandler({ service, method, call, json }: NatsMethod): NatsRequestHandler {
    const methodName = `${service}.${method}`;
    const jsonCall = json === undefined ? undefined : jsonMethod(call, json);
    return (message, caller) => {
      const contentType = contentTypeOf(message.headers);
      if (contentType === "protobuf") return this.#runCall(methodName, call, message, caller, undefined);
      if (contentType !== undefined && jsonCall !== undefined)
        return this.#runCall(methodName, jsonCall, message, caller, JSON_ENCODINGS[contentType]);
      const supportedContentTypes = jsonCall === undefined ? "application/protobuf" : CONTENT_TYPE_NAMES;
      const text = `${methodName} takes ${supportedContentTypes}, not ${headerOf(message.headers, "content-type") ?? "this"}`;
      this.#fail(methodName, caller, definiteFailure("unsupported-content-type", text));
    };
  }

  #runCall(
    methodName: string,
    call: ApiMethod,
    message: InboundMessage,
    caller: NatsCaller,
    jsonEncoding: JsonEncoding | undefined,
  ): void {
    const traceparent = headerOf(message.headers, "traceparent");
    const requireLeader = headerOf(message.headers, "hasleader") === "true";
    const timeout = headerOf(message.headers, "grpc-timeout");
    const timeoutMs = parseGrpcTimeoutMs(timeout);
    if (timeoutMs === undefined) {
      return this.#fail(methodName, caller, definiteFailure("malformed", invalidTimeoutText(timeout)));
    }
    const writeSequenceHeader = headerOf(message.headers, "quorate-write");
    const writeSequence =
      writeSequenceHeader === undefined ? undefined : parseWriteSequence(writeSequenceHeader);
    if (writeSequenceHeader !== undefined && writeSequence === undefined)
      return this.#fail(
        methodName,
        caller,
        definiteFailure("malformed", `the header ${WRITE_SEQUENCE_HEADER} is invalid`),
      );
    // Refuse a write with an outdated epoch, and tell the client the current epoch. Every client's first
    // write is refused like this, so the refusal is not counted, audited or rate-limited.
    const epoch = writeSequence && this.affinity.epoch?.();
    if (epoch !== undefined && epoch !== writeSequence!.epoch) return this.#refuse(caller, staleWrite(epoch));
    const token = parseAuthorization(headerOf(message.headers, "authorization"));
    const clientServiceName = parseServiceHeader(headerOf(message.headers, "quorate-service"));
    const { wholeBytesMax } = this.transport;
    const context: CallContext = {
      timeoutMs,
      requireLeader,
      client: { protocol: "nats", address: callerFromReplySubject(caller.reply), service: clientServiceName },
      json: jsonEncoding?.options,
      stamp: writeSequence,
      token,
      traceparent,
      responseBytesMax: caller.takesParts ? undefined : wholeBytesMax,
    };
    // Copy the payload: it is valid only in this handler, but the call keeps its bytes until they are sent to
    // a member. `slice` would not copy if the payload is a Buffer.
    call(new Uint8Array(message.payload), context, (outcome) =>
      this.#respond(methodName, caller, jsonEncoding?.headers, outcome),
    );
  }

  #respond(methodName: string, caller: NatsCaller, headers: Headers | undefined, outcome: CallOutcome): void {
    const brokerMessageBytesMax = this.transport.wholeBytesMax;
    if (outcome.kind === "failed") {
      const isRangeTooLarge = outcome.failure.code === "answer-too-large" && methodName === "kv.range";
      const needsSingleMessage = !caller.takesParts && brokerMessageBytesMax !== undefined;
      return this.#fail(
        methodName,
        caller,
        isRangeTooLarge && needsSingleMessage ? rangeTooLargeFailure(brokerMessageBytesMax) : outcome.failure,
      );
    }
    const isSent = this.#send(caller.reply, outcome, { whole: !caller.takesParts, headers });
    if (isSent || this.transport.status !== "connected") return;
    this.#fail(
      methodName,
      caller,
      responseTooLargeFailure(
        methodName,
        (outcome.stream ?? outcome.chunks ?? outcome.bytes).length,
        brokerMessageBytesMax,
      ),
    );
  }

  /** Publishes a response. A large one counts as memory in use until it has left this process. */
  #send(reply: string, { bytes, chunks, stream, memoryHandle }: OkOutcome, options: PublishOptions): boolean {
    const { transport } = this;
    if (stream !== undefined) {
      if (options.whole !== true && transport.publishStream?.(reply, stream, options) === true) return true;
      stream.close();
      return false;
    }
    const payload = chunks ?? bytes;
    if (!isBudgeted(memoryHandle) || payload.length < PACED_BYTES_MIN || transport.publishPaced === undefined)
      return transport.publish(reply, chunks?.subarray(0, chunks.length) ?? bytes, options);
    const isSent = transport.publishPaced(reply, payload, options, (isUnused) => {
      if (isUnused) for (const chunk of piecesOf(payload)) releaseBuffer(chunk);
      memoryHandle.release();
    });
    if (isSent) memoryHandle.retain();
    return isSent;
  }

  #fail(methodName: string, caller: NatsCaller, failure: RequestFailure): void {
    this.failed(methodName, toClientStatus(failure), failure.unknownOutcome, failure.traceparent);
    caller.countError(`${methodName}: ${publicTextOf(failure)}`);
    this.#refuse(caller, failure);
  }

  #refuse(caller: NatsCaller, failure: RequestFailure): void {
    const status = toClientStatus(failure);
    const headers = {
      ...serviceErrorHeaders({
        code: status.code,
        message: toHeaderValue(status.message),
        unknownOutcome: failure.unknownOutcome,
        ...toFailureIdentity(failure),
      }),
      ...(status.retryMs !== undefined && { "Retry-After": retryAfter(status.retryMs) }),
    };
    this.transport.publish(caller.reply, EMPTY_BYTES, { headers });
  }
}

/**
 * Removes line breaks from a text so that it is valid in a NATS header. The text may quote a client's
 * request, and so contain any character.
 */
function toHeaderValue(text: string): string {
  return text.replace(/[\r\n]+/g, " ").toWellFormed();
}

/**
 * The encoding of a request and its response. In "text-json", bytes fields are plain text. In "json" they are
 * base64, as in etcd.
 */
export type ContentType = "protobuf" | "json" | "text-json";

const CONTENT_TYPES: ReadonlyMap<string, ContentType> = new Map([
  ["application/json", "json"],
  ["text/json", "text-json"],
  ["application/protobuf", "protobuf"],
  ["application/x-protobuf", "protobuf"],
]);

/** The supported types, for error texts. */
const CONTENT_TYPE_NAMES = [...CONTENT_TYPES.keys()].join(", ");

/**
 * Returns the content type that the headers name, protobuf if they name none, or `undefined` if the type is
 * not supported.
 */
function contentTypeOf(headers: Headers | undefined): ContentType | undefined {
  const value = headerOf(headers, "content-type");
  if (value === undefined) return "protobuf";
  return CONTENT_TYPES.get(value.split(";", 1)[0]!.trim().toLowerCase());
}
