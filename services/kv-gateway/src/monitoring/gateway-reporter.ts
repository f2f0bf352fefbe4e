import type { Clock, Timer } from "@quorate/base";
import type { GatewaySecurity, NoteContents } from "@quorate/inspection";
import type { Gateway } from "../gateway";
import type { MemberId } from "../routing/leader-view";
import type { Certificates } from "./certificates";

export interface GatewayReporterOptions {
  readonly name: string;
  /** Tells gateways with the same name apart. */
  readonly id: string;
  readonly homeMember: MemberId | undefined;
}

export interface GatewayReporterDependencies {
  readonly gateway: Pick<Gateway, "activity" | "watch" | "queries" | "directory">;
  readonly certificates: Certificates;
  readonly security: () => GatewaySecurity;
  readonly clock: Clock;
}

const EVERY_MS = 1000;
/** A note that hasn't changed is sent again after this time, so that the member keeps it. */
const REPEAT_MS = 10_000;

/** Leaves a note about this gateway with a member. So the overview of any gateway has the load of all. */
export class GatewayReporter {
  #timer: Timer | undefined;
  #kept: { readonly json: string; readonly at: number } | undefined;
  /** After each failure the next member gets the note. */
  #failures = 0;

  constructor(
    private readonly options: GatewayReporterOptions,
    private readonly dependencies: GatewayReporterDependencies,
  ) {
    this.#report();
  }

  close(): void {
    this.#timer?.cancel();
  }

  #report(): void {
    const { name, id, homeMember } = this.options;
    const { gateway, certificates, security, clock } = this.dependencies;
    const at = clock.now();
    this.#timer = clock.setTimer(EVERY_MS, () => this.#report());
    const json = JSON.stringify({
      name,
      watchers: gateway.watch.watcherCount,
      watchLag: gateway.watch.lag.revisions,
      certificates: certificates.expiries,
      security: security(),
      activity: gateway.activity.report(),
    } satisfies NoteContents["gateway"]);
    if (json === this.#kept?.json && at - this.#kept.at < REPEAT_MS) return;
    const members = [...(homeMember === undefined ? [] : [homeMember]), ...gateway.directory.all];
    const member = members[this.#failures % members.length];
    if (member === undefined) return;
    gateway.queries.leaveNote(member, { sender: id, kind: "gateway", json }, EVERY_MS, (isKept) => {
      if (isKept) this.#kept = { json, at };
      else this.#failures += 1;
    });
  }
}
