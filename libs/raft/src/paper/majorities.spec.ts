import { LoneMember } from "../../testing/lone-member";

/** Raft paper, section 2: a cluster works while a majority of its voters can talk, and only then. */

describe.each([
  [1, 1],
  [2, 2],
  [3, 2],
  [4, 3],
  [5, 3],
  [6, 4],
  [7, 4],
  [8, 5],
  [9, 5],
])("A cluster of %i voters needs exactly %i", (voters, majority) => {
  const others = Array.from({ length: voters - 1 }, (_, at) => at + 2);

  /**
   * Lets the other voters answer one after another.
   *
   * @returns How many voters it took, with member 1.
   */
  function votersUntil(isDone: () => boolean, respond: (voter: number) => void): number {
    for (const [at, voter] of others.entries()) {
      if (isDone()) return at + 1;
      respond(voter);
    }
    return isDone() ? voters : Infinity;
  }

  it("to elect a leader", () => {
    const one = new LoneMember({ voters });
    one.becomeCandidate(...others);
    const { term } = one.status;
    const vote = (voter: number) => one.receive(voter, { kind: "vote-response", term, granted: true });
    expect(votersUntil(() => one.status.role === "leader", vote)).toBe(majority);
  });

  it("to commit an entry", () => {
    const one = new LoneMember({ voters });
    one.elect(...others);
    const acknowledge = (voter: number) => one.acknowledge(voter, 1);
    expect(votersUntil(() => one.status.commit === 1, acknowledge)).toBe(majority);
  });
});
