import type { Mutant } from "./mutant";

const VARIANTS: readonly Mutant[] = [
  {
    name: "missing-object-is-open",
    breaks: "a missing object grants nothing",
    file: "libs/raft/src/member/witness.ts",
    find: "if (known === undefined) return false;",
    replace:
      'if (known === undefined) return false; if (state.kind === "missing") state = { kind: "claimed", half: [this.options.memberId] };',
    suites: ["simulation", "search"],
  },
  {
    name: "unanswered-claim-is-won",
    breaks: "only the store confirms a claim",
    file: "libs/raft/src/member/witness.ts",
    find: "if (known === undefined) return false;",
    replace:
      'if (known === undefined) return false; if (state.kind === "unknown") state = { kind: "claimed", half: [this.options.memberId] };',
    suites: ["simulation", "search"],
  },
  {
    name: "reads-while-claiming",
    breaks: "a leader confirms no read while it waits for its claim",
    file: "libs/raft/src/roles/leader.ts",
    find: "this.#reads.confirm(this.#tracker.quorumRound());",
    replace: "this.#reads.confirm(this.keeper?.awaitsClaim ? Infinity : this.#tracker.quorumRound());",
    suites: ["simulation", "search"],
  },
  {
    name: "renewal-in-one-step",
    breaks: "a new object comes through a joint configuration",
    file: "libs/raft/src/configuration/change.ts",
    find: 'if (oldObject === newObject) return refused("object-in-use");',
    replace: 'if (change.kind === "switch") return withObjects({ ...next, outgoing: [] }, newObject);',
    suites: ["simulation", "core-random"],
  },
  {
    name: "growth-in-one-step",
    breaks: "a set with an object grows through a joint configuration",
    file: "libs/raft/src/configuration/change.ts",
    find: 'if (oldObject === newObject) return refused("object-in-use");',
    replace:
      'if (change.kind === "add-voter" || change.kind === "promote") return withObjects(next, newObject);',
    suites: ["simulation", "core-random"],
  },
  {
    name: "new-set-inherits-claim",
    breaks: "a claim holds only for its own object",
    file: "libs/quorum/src/quorum.ts",
    find: "claims?.get(object)",
    replace: "[...(claims?.values() ?? [])][0]",
    suites: ["simulation", "core-random"],
  },
  {
    name: "new-claim-suffices",
    breaks: "a joint configuration needs a claim for each set",
    file: "libs/quorum/src/quorum.ts",
    find: "voteInSet(configuration.outgoing, claimOf(configuration.outgoingObject, claims), voteOf)",
    replace: "voteInSet(configuration.outgoing, claimOf(configuration.incomingObject, claims), voteOf)",
    suites: ["search"],
    unsimulated: "members claim the outgoing object first, so few seeds have a half with only the new claim",
  },
  {
    name: "only-new-object-is-claimed",
    breaks: "a half claims both objects of a joint configuration",
    file: "libs/raft/src/member/witness.ts",
    find: "for (const { object, voters } of setsOf(this.member.configuration)) {",
    replace: `const { incomingObject, outgoingObject } = this.member.configuration;
      if (outgoingObject && this.#claims.has(incomingObject)) this.#claims.set(outgoingObject, this.#claims.get(incomingObject));
      for (const { object, voters } of setsOf(this.member.configuration).slice(-1)) {`,
    suites: ["simulation"],
  },
  {
    name: "any-half-counts",
    breaks: "only the half that has claimed is a quorum",
    file: "libs/quorum/src/quorum.ts",
    find: "const votes = half.map((member) => voteOf(member));",
    replace: 'if (voters.filter(voteOf).length >= half.length) return "won"; const votes = half.map(voteOf);',
    suites: ["simulation", "search"],
  },
  {
    name: "odd-set-has-object",
    breaks: "an odd set leaves the witness idle",
    file: "libs/raft/src/configuration/change.ts",
    find: "next.incoming.length % 2 === 0 ? object : undefined",
    replace: "object",
    suites: ["unit:raft/change.spec"],
    unsimulated: "a leader asks for no object for an odd set, so this second guard is never reached",
  },
  {
    name: "odd-set-gets-object",
    breaks: "an odd set has no object to claim",
    file: "libs/raft/src/configuration/change.ts",
    find: "next.incoming.length % 2 === 0 ? object : undefined",
    replace: 'next.incoming.length % 2 === 0 ? object : oldObject?.concat("-odd")',
    suites: ["simulation"],
  },
  {
    name: "less-than-half-claims",
    breaks: "a claim is for exactly half of the voters",
    file: "libs/quorum/src/majority.ts",
    find: "2 * some.length === voters.length",
    replace: "2 * some.length <= voters.length",
    suites: ["simulation", "core-random"],
  },
  {
    name: "commit-of-change-not-durable",
    breaks: "no member starts with voters that it has left behind",
    file: "libs/raft/src/log/raft-log.ts",
    find: "if (change !== undefined) this.#persistence.persistCommit(change);",
    replace: "",
    suites: ["simulation", "core-random"],
  },
  {
    name: "claims-in-outdated-configuration",
    breaks: "no member claims the object of voters that are two changes old",
    file: "libs/raft/src/member/member.ts",
    find: "return this.mayLead && this.#knowsVoters;",
    replace: "return this.mayLead && (this.#knowsVoters || this.witness.isInUse);",
    suites: ["simulation", "core-random"],
  },
  {
    name: "claims-in-repair",
    breaks: "a member that lost entries doesn't lead by a claim",
    file: "libs/raft/src/member/member.ts",
    find: "this.stateIsWhole && !this.repair.active;",
    replace: "this.stateIsWhole && (!this.repair.active || this.witness.isInUse);",
    suites: ["simulation", "core-random"],
  },
  {
    name: "empty-half-keeps-its-id",
    breaks: "a member without its data doesn't come back under its id, which a claim may name",
    file: "libs/lifecycle/src/without-data.ts",
    find: "self === undefined || self.clientUrls.length > 0) return",
    replace: "self === undefined) return",
    suites: ["lives"],
    unsimulated: "only the seeds of life.spec.ts have an operator with accidents",
  },
  {
    name: "change-finished-at-leader",
    breaks: "a change is finished only when every voter would start with it",
    file: "libs/raft/src/roles/witness-keeper.ts",
    find: "incoming.every((voter) => this.#stored(voter) >= proof)",
    replace: "true",
    suites: ["simulation", "search"],
  },
  {
    name: "store-ignores-the-condition",
    breaks: "a store accepts one claim, also after it has passed its test",
    file: "libs/witness/testing/memory-store.ts",
    find: 'if (this.objects.get(name)?.kind !== "open") return false;',
    replace: 'if (name.includes("-test") && this.objects.get(name)?.kind !== "open") return false;',
    suites: ["simulation"],
  },
  {
    name: "store-is-restored",
    breaks: "a store doesn't go back in time",
    file: "tests/simulation/simulated-witness.ts",
    find: "objects.clear();",
    replace: 'for (const name of objects.keys()) objects.set(name, { kind: "open", version: name });',
    suites: ["simulation"],
  },
  {
    name: "renewal-reopens-the-object",
    breaks: "a claimed object never becomes open again",
    file: "services/raft-node/src/witness/witness-changes.ts",
    find: "await this.#raiseVersion();",
    replace: `await this.#raiseVersion();
      if (!needsTest && needsObject) {
        const reopen = (store, name) => store.delete(name).then(() => store.create(name));
        return await this.dependencies.stores.at(membership().configuration.incomingObject, reopen).then(() => "done");
      }`,
    suites: ["simulation"],
  },
];

/** Wrong variants of the witness's protocol, and of the store that it assumes. */
export const WITNESS_MUTANTS: readonly Mutant[] = VARIANTS.map((variant) => ({
  ...variant,
  needsWitness: true,
}));
