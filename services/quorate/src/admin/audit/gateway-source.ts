import { pushAll, systemClock, decodeUtf8, utf8, type Clock, type Timer } from "@quorate/base";
import { parseAuditEntry, type AuditEntry, type AuditMessage, type AuditQuery } from "@quorate/kv-gateway";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import { CommandError } from "../../terminal/command-error";
import { oldestTimeOf, type AuditSource, type FoundEntries } from "./sources";

export interface GatewaySourceDependencies {
  readonly transport: Transport;
  readonly subjects: Pick<Subjects, "auditSearch">;
  /** Returns a new subject for responses. */
  readonly newInbox: () => string;
  readonly clock?: Clock;
}

/**
 * How long to wait for gateways to announce that they are searching. A gateway announces its search as soon
 * as it gets the query.
 */
const ANNOUNCE_TIMEOUT_MS = 1000;
/** How long a gateway may search, in milliseconds. */
const SEARCH_TIMEOUT_MS = 60_000;

/** Searches the audit logs of all gateways that are reached through the broker. */
export function gatewaySource(dependencies: GatewaySourceDependencies): AuditSource {
  return (query) => new GatewaySearch(query, dependencies).result;
}

/** A gateway that has announced that it is searching its audit log. */
interface SearchingGateway {
  /** The name of the gateway. */
  readonly gateway: string;
  /** The id of the gateway's home member. A standalone gateway may have none. */
  readonly member: string | undefined;
  readonly isStandalone: boolean;
  readonly entries: AuditEntry[];
  receivedLines: number;
  isDone: boolean;
}

/**
 * One scatter-gather search: publishes the query, and collects entries until all gateways are done or have
 * timed out.
 */
class GatewaySearch {
  readonly #searchingGateways = new Map<string, SearchingGateway>();
  /** All members that any responding gateway knows of. */
  readonly #knownMembers = new Set<string>();
  readonly #gaps: string[] = [];
  readonly #warnings: string[] = [];
  readonly #cutTimes: string[] = [];
  readonly #resultResolvers = Promise.withResolvers<FoundEntries>();
  readonly #clock: Clock;
  /** True once the search has stopped waiting for more gateways to announce that they are searching. */
  #hasAnnouncePhaseEnded = false;
  #timeoutTimer: Timer;

  constructor(query: AuditQuery, dependencies: GatewaySourceDependencies) {
    const { transport, subjects, newInbox, clock = systemClock } = dependencies;
    this.#clock = clock;
    const inbox = newInbox();
    const subscription = transport.subscribe(inbox, ({ payload }) =>
      this.#receive(JSON.parse(decodeUtf8(payload)) as AuditMessage),
    );
    transport.publish(subjects.auditSearch, utf8(JSON.stringify(query)), { reply: inbox });
    this.#timeoutTimer = clock.setTimer(ANNOUNCE_TIMEOUT_MS, () => this.#endAnnouncePhase());
    const unsubscribe = (): void => subscription.unsubscribe();
    this.#resultResolvers.promise.then(unsubscribe, unsubscribe);
  }

  get result(): Promise<FoundEntries> {
    return this.#resultResolvers.promise;
  }

  #receive(message: AuditMessage): void {
    const { from } = message;
    if (message.kind === "searching") {
      const { gateway, member, members, isStandalone = member === undefined } = message;
      this.#searchingGateways.set(from, {
        gateway,
        member,
        isStandalone,
        entries: [],
        receivedLines: 0,
        isDone: false,
      });
      for (const name of members) this.#knownMembers.add(name);
      const haveAllAnnounced = !this.#hasStandaloneGateway && this.#unresponsiveMembers.length === 0;
      if (!this.#hasAnnouncePhaseEnded && haveAllAnnounced) this.#endAnnouncePhase();
      return;
    }
    const responder = this.#searchingGateways.get(from);
    if (responder === undefined) return;
    const { gateway } = responder;
    switch (message.kind) {
      case "lines":
        responder.receivedLines += message.lines.length;
        return pushAll(
          responder.entries,
          message.lines.flatMap((line) => parseAuditEntry(line) ?? []),
        );
      case "done":
        if (responder.receivedLines < message.sent)
          this.#gaps.push(`entries of ${gateway} were lost on the way`);
        if (message.isCut) pushAll(this.#cutTimes, oldestTimeOf(responder.entries));
        break;
      case "failed":
        this.#gaps.push(`${gateway} can't search its audit log: ${message.reason}`);
        break;
    }
    responder.isDone = true;
    this.#endIfComplete();
  }

  /**
   * If true, the member list doesn't tell how many gateways there are: a member may have several, or none.
   */
  get #hasStandaloneGateway(): boolean {
    return this.#searchingGateways.values().some(({ isStandalone }) => isStandalone);
  }

  /**
   * The members whose gateway has not responded. The list is empty if a gateway without a home member
   * has responded, because the responses then don't show which members are missing.
   */
  get #unresponsiveMembers(): readonly string[] {
    const responders = [...this.#searchingGateways.values()];
    const respondingMembers = new Set(responders.map(({ member }) => member));
    return respondingMembers.has(undefined)
      ? []
      : [...this.#knownMembers].filter((member) => !respondingMembers.has(member));
  }

  #endAnnouncePhase(): void {
    this.#timeoutTimer.cancel();
    this.#hasAnnouncePhaseEnded = true;
    if (this.#searchingGateways.size === 0) {
      const reason = "No gateway with an audit log answers. Members write one with --audit-log FILE.";
      return this.#resultResolvers.reject(new CommandError(reason));
    }
    for (const member of this.#unresponsiveMembers) {
      if (this.#hasStandaloneGateway)
        this.#warnings.push(
          `no gateway of member ${member} answered: it has none, or that is down or writes no audit log`,
        );
      else this.#gaps.push(`member ${member} did not answer: it is down, or writes no audit log`);
    }
    this.#timeoutTimer = this.#clock.setTimer(SEARCH_TIMEOUT_MS, () => this.#onSearchTimeout());
    this.#endIfComplete();
  }

  #endIfComplete(): void {
    if (!this.#hasAnnouncePhaseEnded || [...this.#searchingGateways.values()].some(({ isDone }) => !isDone))
      return;
    this.#timeoutTimer.cancel();
    this.#resultResolvers.resolve({
      entries: [...this.#searchingGateways.values()].flatMap(({ entries }) => entries),
      gaps: this.#gaps,
      warnings: this.#warnings,
      cutTimes: this.#cutTimes,
    });
  }

  #onSearchTimeout(): void {
    for (const responder of this.#searchingGateways.values()) {
      if (!responder.isDone) this.#gaps.push(`${responder.gateway} did not finish its search`);
      responder.isDone = true;
    }
    this.#endIfComplete();
  }
}
