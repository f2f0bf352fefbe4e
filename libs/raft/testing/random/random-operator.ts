import { randomChance, randomInteger, randomPick, utf8 } from "@quorate/base";
import { changeConfiguration, type ConfigurationChange } from "../../src/configuration/change";
import type { RaftInput } from "../../src/input";
import type { MemberId, Term } from "../../src/types";
import { configurationData } from "../configuration-data";
import type { SimulatedMember } from "../simulated-member";
import type { WitnessStore } from "../witness-store";
import type { CrashingCluster, RandomCrashes } from "./random-crashes";

/** The part of a random cluster that its operator needs. */
export interface OperatedCluster extends CrashingCluster {
  readonly crashes: RandomCrashes;
  step(member: SimulatedMember, ...inputs: readonly RaftInput[]): void;
}

const CHANGES = ["add-learner", "add-voter", "promote", "remove", "replace", "replace"] as const;

/** Sends the requests of clients and operators, mostly to leaders. */
export class RandomOperator {
  readonly #cluster: OperatedCluster;
  #nextId = 1;

  constructor(
    cluster: OperatedCluster,
    private readonly store?: WitnessStore,
  ) {
    this.#cluster = cluster;
  }

  propose(member: SimulatedMember): void {
    const { prng } = this.#cluster;
    const { term, role } = member.raft.status();
    if (role !== "leader" && !randomChance(prng, 0.1)) return;
    const count = randomInteger(prng, 1, 3);
    const expectedTerm = (randomChance(prng, 0.05) ? term + 1 : term) as Term;
    this.#cluster.step(member, ...Array.from({ length: count }, () => this.#command(expectedTerm)));
  }

  /**
   * Proposes a command to a leader that must accept it.
   *
   * @returns The command.
   */
  proposeTo(leader: SimulatedMember): string {
    const command = `command-${this.#nextId}`;
    this.#cluster.step(leader, this.#command(leader.raft.status().term));
    return command;
  }

  read(member: SimulatedMember): void {
    const id = this.#nextId++;
    this.#cluster.checker.readRequested(id);
    this.#cluster.step(member, { kind: "read-index", id });
  }

  transfer(member: SimulatedMember): void {
    const { prng, members } = this.#cluster;
    if (member.raft.status().role !== "leader" && !randomChance(prng, 0.1)) return;
    const to = randomPick(prng, members).id;
    this.#cluster.step(member, { kind: "transfer-leadership", id: this.#nextId++, to });
  }

  /**
   * Proposes a change that is mostly reasonable. The leader's rules and the state machine must refuse the
   * others.
   */
  change(member: SimulatedMember): void {
    const { prng, mix, crashes } = this.#cluster;
    const { role, configuration } = member.raft.status();
    if (role !== "leader" && !randomChance(prng, 0.1)) return;
    // A change without an object removes the witness, and the next one sets it again.
    const witnessKey = this.store !== undefined && randomChance(prng, 0.9) ? this.store.create() : undefined;
    if (this.store !== undefined && randomChance(prng, 0.3)) return this.renew(member, witnessKey);
    const change = this.#randomChange(member);
    if (change === undefined) return;
    // Otherwise most clusters would shrink to one member, which tests little.
    const isSmall = configuration.incoming.length <= 2;
    if (change.kind === "remove" && isSmall && !mix.shrinks && randomChance(prng, 0.8)) return;
    const result = changeConfiguration(configuration, change, witnessKey);
    if (result.ok && !crashes.canLead(result.configuration)) return;
    this.#proposeChange(member, configurationData(change, witnessKey));
  }

  renew(member: SimulatedMember, witnessKey: string | undefined): void {
    const voters = member.raft.status().configuration.incoming;
    this.#proposeChange(member, configurationData({ kind: "switch", voters }, witnessKey));
  }

  #proposeChange(member: SimulatedMember, data: Uint8Array): void {
    const { term } = member.raft.status();
    const id = this.#nextId++;
    this.#cluster.step(member, { kind: "propose-configuration", id, expectedTerm: term, data });
  }

  /** Picks a random change. Returns `undefined` if no member is left that could be added. */
  #randomChange(leader: SimulatedMember): ConfigurationChange | undefined {
    const { prng, mix, members, crashes } = this.#cluster;
    const { configuration } = leader.raft.status();
    const candidates = members.filter((member) => !crashes.isRetired(member)).map(({ id }) => id);
    // Returns one of `ids`. Sometimes, and if `ids` is empty, returns any member.
    const oneOf = (ids: readonly MemberId[]): MemberId =>
      randomPick(prng, ids.length === 0 || randomChance(prng, 0.1) ? candidates : ids);
    // Prefers the leader, because removing the leader is the hard case.
    const voter = (): MemberId => (randomChance(prng, 0.3) ? leader.id : oneOf(configuration.incoming));
    const other = (): MemberId => oneOf(candidates.filter((id) => !configuration.incoming.includes(id)));
    if (candidates.length === 0) return undefined;
    const kind = mix.shrinks && randomChance(prng, 0.4) ? "remove" : randomPick(prng, CHANGES);
    if (kind === "replace" && configuration.learners.length > 0 && randomChance(prng, 0.5))
      return {
        kind: "switch",
        voters: [...configuration.learners, ...configuration.incoming.filter(() => randomChance(prng, 0.3))],
      };
    if (kind === "replace") return { kind, member: voter(), by: other() };
    return { kind, member: kind === "remove" ? voter() : other() };
  }

  #command(expectedTerm: Term): RaftInput {
    const id = this.#nextId++;
    return { kind: "propose", id, expectedTerm, data: utf8(`command-${id}`) };
  }
}
