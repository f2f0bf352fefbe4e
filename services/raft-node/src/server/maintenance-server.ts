import type { ActorRef } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import type { InboundMessage, Subscription, Transport } from "@quorate/transport";
import {
  decodeMaintenanceRequest,
  DecodeError,
  encodeNodeAnswer,
  type MaintenanceRequest,
  type RefusalReason,
  type Subjects,
} from "@quorate/wire";
import type { NodeView } from "../messages/raft-messages";
import type { ApplierMessage, MaintenanceReport } from "../messages/applier-messages";

export interface MaintenanceServerOptions {
  readonly memberId: MemberId;
}

/** Requests that may wait for their answer at once. Further ones are refused as overloaded. */
const REQUESTS_MAX = 256;

export interface MaintenanceServerDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly applier: ActorRef<ApplierMessage>;
  readonly view: () => NodeView;
}

/** Answers requests that may take long: hashes, sizes of prefixes, and the end of a physical compaction. */
export class MaintenanceServer {
  #subscription: Subscription | undefined;
  readonly #replies = new Map<number, string>();
  #nextId = 1;

  constructor(
    private readonly options: MaintenanceServerOptions,
    private readonly dependencies: MaintenanceServerDependencies,
  ) {}

  /** A second call does nothing. */
  open(): void {
    if (this.#subscription !== undefined) return;
    const { transport, subjects } = this.dependencies;
    const subject = subjects.node(this.options.memberId, "maintenance");
    this.#subscription = transport.subscribe(subject, (message) => this.#ask(message));
  }

  close(): void {
    this.#subscription?.unsubscribe();
    this.#replies.clear();
  }

  report({ id, response }: MaintenanceReport): void {
    const reply = this.#replies.get(id);
    this.#replies.delete(id);
    if (reply !== undefined) this.dependencies.transport.publish(reply, response);
  }

  #ask({ payload, reply }: InboundMessage): void {
    if (reply === undefined) return;
    const request = readable(payload);
    if (request === undefined) return this.#refuse(reply, "malformed");
    if (this.#replies.size >= REQUESTS_MAX) return this.#refuse(reply, "overloaded");
    const { applier, view } = this.dependencies;
    const id = this.#nextId;
    this.#nextId += 1;
    this.#replies.set(id, reply);
    applier.tell({ kind: "maintenance", id, raftTerm: view().raft.term, ...request });
  }

  #refuse(reply: string, reason: RefusalReason): void {
    const { term, leader } = this.dependencies.view().raft;
    const refusal = { reason, term, leader };
    this.dependencies.transport.publish(reply, encodeNodeAnswer({ kind: "refused", refusal }));
  }
}

function readable(payload: Uint8Array): MaintenanceRequest | undefined {
  try {
    return decodeMaintenanceRequest(payload);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
