import { randomBytes } from "node:crypto";
import { type Clock, type Timer, everyBeat } from "@quorate/base";
import type { NoteContents } from "@quorate/inspection";
import { contained } from "@quorate/telemetry";
import type { Note } from "@quorate/wire";
import type { Gateway } from "../gateway";
import type { MemberId } from "../routing/leader-view";
import type { Certificates } from "./certificates";

export interface GatewayReporterOptions {
  readonly name: string;
  /** Tells gateways with the same name apart. */
  readonly id: string;
  /** Tells the member in this process how to make the note when somebody asks for it. Default: the note is sent every second. */
  readonly offerNote?: ((make: (() => Note) | undefined) => void) | undefined;
}

const EVERY_MS = 1000;
/** A note that hasn't changed is sent again after this time, so that the member keeps it. */
const REPEAT_MS = 10_000;

/** Leaves a note about this gateway with a member. So the overview of any gateway has the load of all. */
export class GatewayReporter {
  readonly #timer: Timer;
  #kept: { readonly json: string; readonly at: number } | undefined;
  /** After each failure the next member gets the note. */
  #failures = 0;
  readonly #counter = randomBytes(4).toString("hex");

  constructor(
    private readonly options: GatewayReporterOptions,
    private readonly gateway: Pick<Gateway, "activity" | "watch" | "queries" | "directory">,
    private readonly certificates: Certificates,
    private readonly facts: () => Pick<
      NoteContents["gateway"],
      "security" | "process" | "clientUrls" | "ownBrokerUrls" | "queueGroupClients"
    >,
    private readonly clock: Clock,
  ) {
    const report = (): void => contained("metrics", () => this.#report());
    this.#timer = everyBeat(clock, EVERY_MS, report);
    options.offerNote?.(() => this.#note());
    report();
  }

  close(): void {
    this.#timer.cancel();
    this.options.offerNote?.(undefined);
  }

  #tellRefusals(member: MemberId): void {
    const { events, told } = this.gateway.activity.refusals.news(this.#counter);
    if (events.length === 0) return;
    this.gateway.queries.timeline(member, { told: events }, EVERY_MS, (status) => {
      if (status !== undefined) told();
    });
  }

  #note(): Note {
    const { name, id } = this.options;
    const json = JSON.stringify({
      name,
      watchers: this.gateway.watch.watcherCount,
      watchLag: this.gateway.watch.lag.revisions,
      certificates: this.certificates.expiries,
      ...this.facts(),
      activity: this.gateway.activity.report(),
    } satisfies NoteContents["gateway"]);
    return { sender: id, kind: "gateway", json };
  }

  #report(): void {
    const { offerNote } = this.options;
    const { homeMember } = this.gateway.directory;
    this.certificates.readIfDue();
    const members = [...(homeMember === undefined ? [] : [homeMember]), ...this.gateway.directory.all];
    const member = members[this.#failures % members.length];
    if (member === undefined) return;
    this.#tellRefusals(member);
    if (offerNote !== undefined) return;
    const note = this.#note();
    const at = this.clock.now();
    if (note.json === this.#kept?.json && at - this.#kept.at < REPEAT_MS) return;
    this.gateway.queries.leaveNote(member, note, EVERY_MS, (isKept) => {
      if (isKept) this.#kept = { json: note.json, at };
      else this.#failures += 1;
    });
  }
}
