import { EMPTY_BYTES, decodeUtf8, utf8 } from "@quorate/base";
import { parseTraceContext, QUORATE_VERSION } from "@quorate/telemetry";
import {
  headerOf,
  takesParts,
  type InboundMessage,
  type ServiceHandle,
  type Transport,
} from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import * as z from "zod";
import { SERVICE_NAME, SERVICE_QUEUE } from "@quorate/protocol";
import type { BackupRequest } from "./actors/backup-scheduler";
import type { AgentStatus, BackupNotice } from "./agent-status";

export interface AgentServerDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly cluster: string;
  readonly status: () => AgentStatus;
  /** Queues a client's request for a backup. */
  readonly request: (request: BackupRequest) => void;
}

interface ReplyTarget {
  readonly reply: string;
  /** True if the reply must be sent as one NATS message, and not split into parts. */
  readonly whole: boolean;
}

/** gRPC's status codes, as in the responses of the gateway. */
const INVALID_ARGUMENT = 3;
const UNIMPLEMENTED = 12;
const REQUEST_BYTES_MAX = 1024;
const requestSchema = z.strictObject({
  full: z.boolean().default(false),
  /** If true, a full backup is made even if the target has lost its earlier backups. */
  beginAnew: z.boolean().default(false),
  /** The rate limit for reading the member's state. 0 means no limit. */
  bytesPerSecond: z.union([z.literal(0), z.number().min(1024)]).optional(),
});

/**
 * Serves the NATS subjects `quorate.<cluster>.backup.now` and `.status`, with JSON payloads. Only the active
 * agent serves them, because a standby agent has no list of the backups.
 */
export class AgentServer {
  #service: Promise<ServiceHandle> | undefined;

  constructor(private readonly dependencies: AgentServerDependencies) {}

  get isOpen(): boolean {
    return this.#service !== undefined;
  }

  /** Starts serving requests. Does nothing if the server is already open. */
  async open(): Promise<void> {
    const { transport, subjects } = this.dependencies;
    this.#service ??= transport.serve({
      name: SERVICE_NAME.backup,
      version: QUORATE_VERSION,
      description: "Status of the backups of a Quorate cluster, and backups on request.",
      queue: SERVICE_QUEUE.backup,
      metadata: { cluster: this.dependencies.cluster },
      endpoints: [
        {
          name: "backup",
          subject: subjects.api("backup", "*"),
          handler: (message, failed) => this.#receive(message, failed),
        },
      ],
    });
    try {
      await this.#service;
    } catch (error) {
      this.#service = undefined;
      throw error;
    }
  }

  /** Stops serving requests. Does nothing if the server is already closed. */
  async close(): Promise<void> {
    const service = this.#service;
    this.#service = undefined;
    await (await service)?.stop();
  }

  #receive(message: InboundMessage, reportError: (why: string) => void): void {
    const { subject, payload, reply } = message;
    if (reply === undefined) return;
    // Plain NATS clients can't reassemble a reply that is split into several messages.
    const replyTarget: ReplyTarget = { reply, whole: !takesParts(message) };
    // NATS service discovery shows the last error text to every client. So details that come from the request
    // are sent only to the caller.
    const refuse = (code: number, text: string, privateDetail = ""): void => {
      reportError(text);
      this.#refuse(replyTarget, code, text + privateDetail);
    };
    const method = subject.slice(subject.lastIndexOf(".") + 1);
    if (method === "status") return this.#respond(replyTarget, this.dependencies.status());
    if (method !== "now") return refuse(UNIMPLEMENTED, "unknown method", ` backup.${method}`);
    const request = parseRequest(payload);
    if (request === undefined)
      return refuse(
        INVALID_ARGUMENT,
        'backup.now takes {"full": true}, {"beginAnew": true} or {}, and perhaps "bytesPerSecond": 1024 or more, or 0 for no limit',
      );
    this.dependencies.request({
      kind: request.full || request.beginAnew ? "full" : "incremental",
      acceptsLoss: request.beginAnew,
      bytesPerSecond: request.bytesPerSecond === 0 ? Infinity : request.bytesPerSecond,
      trace: parseTraceContext(headerOf(message.headers, "traceparent")),
      notify: (notice) => this.#respond(replyTarget, notice),
    });
  }

  #respond({ reply, whole }: ReplyTarget, body: AgentStatus | BackupNotice): void {
    const headers = { "Content-Type": "application/json" };
    this.dependencies.transport.publish(reply, utf8(JSON.stringify(body)), { headers, whole });
  }

  #refuse({ reply, whole }: ReplyTarget, code: number, text: string): void {
    const headers = {
      "Nats-Service-Error-Code": String(code),
      "Nats-Service-Error": text.replace(/[\r\n]+/g, " "),
    };
    this.dependencies.transport.publish(reply, EMPTY_BYTES, { headers, whole });
  }
}

/**
 * Parses a request for a backup. An empty payload requests an incremental backup. Returns `undefined` if the
 * request is invalid.
 */
function parseRequest(payload: Uint8Array): z.infer<typeof requestSchema> | undefined {
  if (payload.length > REQUEST_BYTES_MAX) return undefined;
  if (payload.length === 0) return requestSchema.parse({});
  try {
    return requestSchema.safeParse(JSON.parse(decodeUtf8(payload))).data;
  } catch {
    return undefined;
  }
}
