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

/** The sender of a request, as far as its response needs it. */
export interface NatsCaller {
  readonly reply: string;
  /** False: a plain NATS client, which takes a response in one message only. */
  readonly takesParts: boolean;
  /** Counts the request as failed, for service discovery. Everybody can read the `reason`. */
  readonly countError: (reason: string) => void;
}

type OkOutcome = Extract<CallOutcome, { readonly kind: "ok" }>;

/** The broker spreads calls over the gateways in this queue group. */
const QUEUE_GROUP = SERVICE_QUEUE.gateway;

/** The services that gateways answer. `watch` belongs to the watch-fanout. */
const SERVICES: readonly ApiService[] = ["kv", "cluster", "maintenance", "lease", "auth", "lock", "election"];

/**
 * The services for which a client may stick to one gateway. The calls of the others are always load-balanced:
 * each gateway has limits of its own for locks, elections and logins.
 */
const STICKY_SERVICES: readonly ApiService[] = ["kv", "lease"];

/** The services with methods that a member can serve without a quorum. */
const SERVICES_WITH_LOCAL_READS: readonly ApiService[] = ["kv", "cluster", "maintenance"];

/** The parser options and response headers for each JSON encoding. Mistakes that etcd ignores are refused. */
const JSON_ENCODINGS = {
  json: { options: { strict: true }, headers: { "Content-Type": "application/json" } },
  "text-json": { options: { strict: true, text: true }, headers: { "Content-Type": "text/json" } },
} as const;

type JsonEncoding = (typeof JSON_ENCODINGS)[keyof typeof JSON_ENCODINGS];

/** Decides which clients come to this gateway. See `ServiceEndpoint` and `InstanceOptions`. */
export type ClientAffinity = Pick<ServiceEndpoint, "takesOwnClients" | "takesOwnReads"> &
  Partial<Pick<InstanceOptions, "state" | "sawRequestOfGroup">> & {
    /** The epoch that the writes of the client library must have, if it is known. */
    readonly epoch?: () => string | undefined;
  };

type Handler = (message: InboundMessage, caller: NatsCaller) => void;

/**
 * Serves the API on NATS subjects, in protobuf or JSON, as a NATS micro-service that the broker's service
 * discovery shows.
 *
 * Each service has one subscription to `<service>.*`. One subscription for each method and one for unknown
 * methods would not work: the broker picks any matching subscription of the queue group, so unknown methods
 * would get half of all calls.
 */
export class NatsApi {
  #handle: ServiceHandle | undefined;

  constructor(
    private readonly transport: Transport,
    /** What discovery shows with the service, such as the cluster's name. */
    private readonly metadata: Readonly<Record<string, string>>,
    private readonly subjects: Subjects,
    private readonly methods: readonly NatsMethod[],
    /** Called for each call that failed. */
    private readonly failed: FailureListener,
    private readonly affinity: ClientAffinity = {},
  ) {}

  /**
   * Resolves when the broker has the subscriptions, or the connection is lost. The transport then subscribes
   * again once it is back.
   */
  async start(): Promise<void> {
    this.#handle = await this.transport.serve({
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
    const handle = this.#handle;
    this.#handle = undefined;
    await handle?.stop();
  }

  #instanceOptions(service: ApiService): InstanceOptions {
    const { state = () => "ready", sawRequestOfGroup } = this.affinity;
    const methods = this.methods.filter((method) => method.service === service);
    return {
      subjects: methods.map(({ method }) => this.subjects.api(service, method)),
      state: () => {
        const current = state();
        return current === "ready" && !STICKY_SERVICES.includes(service) ? "spread" : current;
      },
      sawRequestOfGroup,
    };
  }

  #createDispatcher(service: ApiService): ServiceEndpoint["handler"] {
    const handlers = new Map<string, Handler>();
    for (const method of this.methods) {
      if (method.service === service) handlers.set(method.method, this.#createHandler(method));
    }
    return (message, countError) => {
      const { reply } = message;
      // Without a reply subject the caller could not tell a failed call from a lost one, so it is not carried
      // out.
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

  #createHandler({ service, method, call, json }: NatsMethod): Handler {
    const name = `${service}.${method}`;
    const asJson = json === undefined ? undefined : jsonMethod(call, json);
    return (message, caller) => {
      const contentType = contentTypeOf(message.headers);
      if (contentType === "protobuf") return this.#run(name, call, message, caller, undefined);
      if (contentType !== undefined && asJson !== undefined)
        return this.#run(name, asJson, message, caller, JSON_ENCODINGS[contentType]);
      const supported = asJson === undefined ? "application/protobuf" : CONTENT_TYPE_NAMES;
      const text = `${name} takes ${supported}, not ${headerOf(message.headers, "content-type") ?? "this"}`;
      this.#fail(name, caller, definiteFailure("unsupported-content-type", text));
    };
  }

  #run(
    name: string,
    call: ApiMethod,
    message: InboundMessage,
    caller: NatsCaller,
    json: JsonEncoding | undefined,
  ): void {
    const traceparent = headerOf(message.headers, "traceparent");
    const requireLeader = headerOf(message.headers, "hasleader") === "true";
    const timeout = headerOf(message.headers, "grpc-timeout");
    const timeoutMs = parseGrpcTimeoutMs(timeout);
    if (timeoutMs === undefined) {
      return this.#fail(name, caller, definiteFailure("malformed", invalidTimeoutText(timeout)));
    }
    const stampText = headerOf(message.headers, "quorate-write");
    const stamp = stampText === undefined ? undefined : parseWriteSequence(stampText);
    if (stampText !== undefined && stamp === undefined)
      return this.#fail(
        name,
        caller,
        definiteFailure("malformed", `the header ${WRITE_SEQUENCE_HEADER} is invalid`),
      );
    // Each client's first write gets this response. So it counts as no call, and is neither audited nor
    // limited.
    const epoch = stamp && this.affinity.epoch?.();
    if (epoch !== undefined && epoch !== stamp!.epoch) return this.#refuse(caller, staleWrite(epoch));
    const token = parseAuthorization(headerOf(message.headers, "authorization"));
    const service = parseServiceHeader(headerOf(message.headers, "quorate-service"));
    const { wholeBytesMax } = this.transport;
    const context: CallContext = {
      timeoutMs,
      requireLeader,
      client: { protocol: "nats", address: callerFromReplySubject(caller.reply), service },
      json: json?.options,
      stamp,
      token,
      traceparent,
      responseBytesMax: caller.takesParts ? undefined : wholeBytesMax,
    };
    // The payload is valid only in this handler, but the call keeps its bytes until the batch is made. The
    // payload may be a Buffer, and `slice` would not copy that.
    call(new Uint8Array(message.payload), context, (outcome) =>
      this.#respond(name, caller, json?.headers, outcome),
    );
  }

  #respond(name: string, caller: NatsCaller, headers: Headers | undefined, outcome: CallOutcome): void {
    const bytesMax = this.transport.wholeBytesMax;
    if (outcome.kind === "failed") {
      const isRangeTooLarge = outcome.failure.code === "answer-too-large" && name === "kv.range";
      const isPlainClient = !caller.takesParts && bytesMax !== undefined;
      return this.#fail(
        name,
        caller,
        isRangeTooLarge && isPlainClient ? rangeTooLargeFailure(bytesMax) : outcome.failure,
      );
    }
    const isSent = this.#send(caller.reply, outcome, { whole: !caller.takesParts, headers });
    if (isSent || this.transport.status !== "connected") return;
    this.#fail(
      name,
      caller,
      responseTooLargeFailure(name, (outcome.stream ?? outcome.chunks ?? outcome.bytes).length, bytesMax),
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

  #fail(name: string, caller: NatsCaller, failure: RequestFailure): void {
    this.failed(name, toClientStatus(failure), failure.unknownOutcome, failure.traceparent);
    caller.countError(`${name}: ${publicTextOf(failure)}`);
    this.#refuse(caller, failure);
  }

  #refuse(caller: NatsCaller, failure: RequestFailure): void {
    const status = toClientStatus(failure);
    const headers = {
      ...serviceErrorHeaders({
        code: status.code,
        message: headerText(status.message),
        unknownOutcome: failure.unknownOutcome,
        ...toFailureIdentity(failure),
      }),
      ...(status.retryMs !== undefined && { "Retry-After": retryAfter(status.retryMs) }),
    };
    this.transport.publish(caller.reply, EMPTY_BYTES, { headers });
  }
}

/** Makes a text fit for a header by removing line breaks. The text may quote a client's request. */
function headerText(text: string): string {
  return text.replace(/[\r\n]+/g, " ").toWellFormed();
}

/**
 * The encoding of a request and of its response. In "text-json" bytes are text, in "json" they are base64 as
 * in etcd.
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

/** Returns the type in the headers. The default is protobuf; `undefined`: the type is not supported. */
function contentTypeOf(headers: Headers | undefined): ContentType | undefined {
  const value = headerOf(headers, "content-type");
  if (value === undefined) return "protobuf";
  return CONTENT_TYPES.get(value.split(";", 1)[0]!.trim().toLowerCase());
}
