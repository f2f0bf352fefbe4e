import type { AdmissionVerdict, RequestedRole } from "@quorate/lifecycle";
import { pause, type VirtualTime } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { CLUSTER_VERSION_MAX } from "@quorate/state-machine";
import type { Subjects } from "@quorate/wire";
import type { MemoryNetwork } from "../../libs/transport/testing/memory-network";
import { queryLeader } from "../../services/raft-node/src/healing/query-leader";
import type { SimulatedMember } from "./simulated-member";

/** What a host's data directory holds: an id that has asked to join, and the member once that was granted. */
export interface Volume {
  id?: MemberId | undefined;
  member?: SimulatedMember;
}

export interface HealingHostDependencies {
  readonly time: VirtualTime;
  readonly network: MemoryNetwork;
  readonly subjects: Subjects;
  readonly nextId: () => MemberId;
  /** Creates a member with empty disks that joins. */
  readonly join: (id: MemberId) => SimulatedMember;
}

const RETRY_MS = 200;

/**
 * A machine that runs a member with --auto-heal. It imitates the start, so that real Raft nodes heal.
 * `lifecycle/` runs the real start.
 */
export class HealingHost {
  /** The leader's last response. */
  verdict: AdmissionVerdict | undefined;
  #process: object | undefined;
  #isRequestingAdmission = false;

  constructor(
    private readonly options: {
      readonly name: string;
      readonly requestedRole: RequestedRole;
      readonly machine?: string;
    },
    public volume: Volume,
    private readonly dependencies: HealingHostDependencies,
  ) {}

  get name(): string {
    return this.options.name;
  }

  get member(): SimulatedMember | undefined {
    return this.volume.member;
  }

  start(): void {
    this.#process ??= {};
  }

  crash(): void {
    this.#process = undefined;
    this.#isRequestingAdmission = false;
    if (this.member?.running === true) this.member.crash(true);
    else this.dependencies.network.crash(this.#machine);
  }

  /** Lets a started host do what its volume calls for. */
  step(): void {
    const { member } = this;
    if (this.#process === undefined || this.#isRequestingAdmission || member?.running === true) return;
    if (member === undefined || member.retired) void this.#requestAdmission(this.#process);
    else member.start();
  }

  get #machine(): string {
    return this.options.machine ?? this.name;
  }

  async #requestAdmission(process: object): Promise<void> {
    const { time, network, subjects, nextId, join } = this.dependencies;
    const { name, requestedRole } = this.options;
    const { volume } = this;
    const formerId = volume.member?.id;
    const id = formerId === undefined ? (volume.id ??= nextId()) : nextId();
    const applicant = {
      id,
      formerId,
      name,
      wish: requestedRole,
      peerUrls: [],
      clientUrls: [],
      clusterVersionMax: CLUSTER_VERSION_MAX,
    };
    this.#isRequestingAdmission = true;
    const transport = network.connect(this.#machine);
    const request = { kind: "admit", applicant, isTrial: formerId !== undefined } as const;
    const verdict = await queryLeader(request, { transport, subjects, clock: time });
    await pause(RETRY_MS, time);
    if (this.#process !== process) return;
    network.crash(this.#machine);
    this.#isRequestingAdmission = false;
    this.verdict = verdict;
    if (verdict.kind === "expired") volume.id = undefined;
    if (verdict.kind !== "granted") return;
    if (formerId === undefined) volume.member = join(id);
    else this.volume = {};
  }
}
