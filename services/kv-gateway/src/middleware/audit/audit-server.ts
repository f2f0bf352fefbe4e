import { decodeUtf8, utf8 } from "@quorate/base";
import { guardTelemetry } from "@quorate/telemetry";
import type { InboundMessage, Subscription, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import type { AuditQuery } from "./audit-query";
import type { AuditSearches } from "./audit-searches";
import { slicesBySize } from "./slices";

/**
 * A message that a gateway sends in reply to a search of the audit logs. `from` is the random id of the
 * sending gateway.
 */
export type AuditMessage =
  /**
   * Sent as soon as the search starts. `member` is the hexadecimal id of the gateway's home member (the
   * member whose id it reports). `members` lists all members that the gateway knows.
   */
  | {
      readonly kind: "searching";
      readonly from: string;
      readonly gateway: string;
      readonly member: string | undefined;
      readonly members: readonly string[];
      /** True if the gateway is a separate service. Gateways of 0.4.0 don't send this. */
      readonly isStandalone?: boolean;
    }
  | { readonly kind: "lines"; readonly from: string; readonly lines: readonly string[] }
  /**
   * Sent last. `sent` is the total number of lines that were sent, so that the receiver can detect a lost
   * message.
   */
  | { readonly kind: "done"; readonly from: string; readonly sent: number; readonly isCut: boolean }
  | { readonly kind: "failed"; readonly from: string; readonly reason: string };

export interface AuditServerOptions {
  /** A random id of this gateway. */
  readonly id: string;
  /** The name of this gateway. */
  readonly gateway: string;
  /**
   * Returns the hexadecimal id of the gateway's home member (the member whose id and status the gateway
   * reports).
   */
  readonly homeMember: () => string | undefined;
  /** True if the gateway is a separate service, and not part of a member. */
  readonly isStandalone: boolean;
}

/** The maximum total length of the audit lines in one message, in characters. A longer line is sent alone. */
const MESSAGE_CHARACTERS_MAX = 128 * 1024;

/**
 * Serves requests to search the audit log. The NATS broker's permissions allow only administrators to send
 * such requests.
 */
export class AuditServer {
  readonly #subscription: Subscription;

  constructor(
    private readonly options: AuditServerOptions,
    private readonly transport: Transport,
    subjects: Subjects,
    private readonly searches: AuditSearches,
    /** Returns the ids of all known members, in hexadecimal. */
    private readonly members: () => readonly string[],
  ) {
    this.#subscription = transport.subscribe(subjects.auditSearch, (message) =>
      guardTelemetry("auditing", () => this.#search(message)),
    );
  }

  close(): void {
    this.#subscription.unsubscribe();
    this.searches.close();
  }

  #search({ payload, reply }: InboundMessage): void {
    if (reply === undefined) return;
    const { id: from, gateway, homeMember, isStandalone } = this.options;
    const send = (message: AuditMessage): void =>
      void guardTelemetry("auditing", () => this.transport.publish(reply, utf8(JSON.stringify(message))));
    const query = parseQuery(payload);
    if (query === undefined) return send({ kind: "failed", from, reason: "the question can't be read" });
    send({ kind: "searching", from, gateway, member: homeMember(), members: this.members(), isStandalone });
    this.searches.run(query, (response) => {
      if (typeof response === "string") return send({ kind: "failed", from, reason: response });
      const { lines, isCut } = response;
      for (const linesOfMessage of slicesBySize(lines, (line) => line.length, MESSAGE_CHARACTERS_MAX))
        send({ kind: "lines", from, lines: linesOfMessage });
      send({ kind: "done", from, sent: lines.length, isCut });
    });
  }
}

function parseQuery(payload: Uint8Array): AuditQuery | undefined {
  try {
    const query = JSON.parse(decodeUtf8(payload)) as AuditQuery;
    return Number.isSafeInteger(query.limit) && query.limit > 0 ? query : undefined;
  } catch {
    return undefined;
  }
}
