import { pushAll, systemClock, textOf, utf8, type Clock, type Timer } from "@quorate/base";
import { entryOf, type AuditEntry, type AuditMessage, type AuditQuery } from "@quorate/kv-gateway";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import { CommandError } from "../../terminal/command-error";
import type { AuditSource, FoundEntries } from "./sources";

export interface GatewaySourceDependencies {
  readonly transport: Transport;
  readonly subjects: Pick<Subjects, "auditSearch">;
  /** Returns a new subject for responses. */
  readonly newInbox: () => string;
  readonly clock?: Clock;
}

/** How long gateways have to say that they search, in milliseconds. They say so at once. */
const ANNOUNCE_MS = 1000;
/** How long a gateway may search, in milliseconds. */
const SEARCH_MS = 60_000;

/** Searches the audit logs of all gateways that are reached through the broker. */
export function gatewaySource(dependencies: GatewaySourceDependencies): AuditSource {
  return (query) => new GatewaySearch(query, dependencies).result;
}

interface Answerer {
  readonly gateway: string;
  readonly member: string | undefined;
  lines: number;
  isOver: boolean;
}

class GatewaySearch {
  readonly #answerers = new Map<string, Answerer>();
  /** All members that a gateway knows. */
  readonly #members = new Set<string>();
  readonly #entries: AuditEntry[] = [];
  readonly #warnings: string[] = [];
  readonly #result = Promise.withResolvers<FoundEntries>();
  readonly #clock: Clock;
  #isAnnounced = false;
  #timer: Timer;

  constructor(query: AuditQuery, dependencies: GatewaySourceDependencies) {
    const { transport, subjects, newInbox, clock = systemClock } = dependencies;
    this.#clock = clock;
    const inbox = newInbox();
    const subscription = transport.subscribe(inbox, ({ payload }) =>
      this.#receive(JSON.parse(textOf(payload)) as AuditMessage),
    );
    transport.publish(subjects.auditSearch, utf8(JSON.stringify(query)), { reply: inbox });
    this.#timer = clock.setTimer(ANNOUNCE_MS, () => this.#allAnnounced());
    const over = (): void => subscription.unsubscribe();
    this.#result.promise.then(over, over);
  }

  get result(): Promise<FoundEntries> {
    return this.#result.promise;
  }

  #receive(message: AuditMessage): void {
    const { from } = message;
    if (message.kind === "searching") {
      const { gateway, member, members } = message;
      this.#answerers.set(from, { gateway, member, lines: 0, isOver: false });
      for (const one of members) this.#members.add(one);
      if (!this.#isAnnounced && this.#silentMembers.length === 0) this.#allAnnounced();
      return;
    }
    const answerer = this.#answerers.get(from);
    if (answerer === undefined) return;
    const { gateway } = answerer;
    switch (message.kind) {
      case "lines":
        answerer.lines += message.lines.length;
        return pushAll(
          this.#entries,
          message.lines.flatMap((line) => entryOf(line) ?? []),
        );
      case "done":
        if (answerer.lines < message.sent) this.#warnings.push(`entries of ${gateway} were lost on the way`);
        if (message.isCut) this.#warnings.push(`${gateway} has older entries that fit, too`);
        break;
      case "failed":
        this.#warnings.push(`${gateway} can't search its audit log: ${message.reason}`);
        break;
    }
    answerer.isOver = true;
    this.#endIfComplete();
  }

  /** Members whose gateway has not answered. Gateways that belong to no member say nothing of them. */
  get #silentMembers(): readonly string[] {
    const answerers = [...this.#answerers.values()];
    const heard = new Set(answerers.map(({ member }) => member));
    return heard.has(undefined) ? [] : [...this.#members].filter((member) => !heard.has(member));
  }

  #allAnnounced(): void {
    this.#timer.cancel();
    this.#isAnnounced = true;
    if (this.#answerers.size === 0) {
      const why = "No gateway with an audit log answers. Members write one with --audit-log FILE.";
      return this.#result.reject(new CommandError(why));
    }
    for (const member of this.#silentMembers)
      this.#warnings.push(`member ${member} did not answer: it is down, or writes no audit log`);
    this.#timer = this.#clock.setTimer(SEARCH_MS, () => this.#tooLate());
    this.#endIfComplete();
  }

  #endIfComplete(): void {
    if (!this.#isAnnounced || [...this.#answerers.values()].some(({ isOver }) => !isOver)) return;
    this.#timer.cancel();
    this.#result.resolve({ entries: this.#entries, warnings: this.#warnings });
  }

  #tooLate(): void {
    for (const answerer of this.#answerers.values()) {
      if (!answerer.isOver) this.#warnings.push(`${answerer.gateway} did not finish its search`);
      answerer.isOver = true;
    }
    this.#endIfComplete();
  }
}
