import { OWN_LINEAGE, createReviewInput } from "../../testing/running-member";
import type { ReviewInput } from "../inputs";
import { ACTIVE_RECORD } from "../record";
import { observeVoters } from "./voters";

describe("an initial member that has restored the initial backup", () => {
  const agreement = { clusterId: 4n, directories: new Map([[2n, "second"]]) };
  const empty = { clusterId: 4n, revision: 1, lastIndex: 1, appliedIndex: 1, hasLeader: false };

  it.each([
    ["still restores it for one of its cluster", undefined, 0],
    ["has begun without it for one of another cluster", empty, 1],
  ])("takes an initial member that %s", (_, copy, others) => {
    const initialMembers = [{ id: 2n, name: "m2", response: { kind: "begun", agreement, copy } }] as const;
    const facts = createReviewInput({
      responses: { initialMembers },
      record: { ...ACTIVE_RECORD, agreement },
    });
    expect(observeVoters(facts).inOtherCluster).toHaveLength(others);
  });
});

describe("a member without a leader", () => {
  const agreed = (clusterId: bigint, directory: string) => ({
    clusterId,
    directories: new Map([[2n, directory]]),
  });
  const begun = (clusterId: bigint, agreement?: object) => ({
    kind: "begun",
    agreement,
    copy: { clusterId, revision: 1, lastIndex: 2 },
  });
  const asked = (...responses: (object | undefined)[]) =>
    responses.map((response, at) => ({ id: 2n, name: `m${9 - at}`, response })) as NonNullable<
      ReviewInput["responses"]["initialMembers"]
    >;

  it("sorts the other voters by their responses", () => {
    const empty = { kind: "empty" };
    const starting = (agreement?: object) => ({ kind: "begun", agreement });
    const initialMembers = asked(
      ...[
        begun(9n),
        begun(9n, agreed(9n, "a")),
        starting(),
        begun(9n, agreed(9n, "b")),
        starting(agreed(4n, "a")),
      ],
      ...[empty, empty, undefined],
    );
    const facts = {
      responses: { initialMembers },
      lineage: OWN_LINEAGE,
      record: { ...ACTIVE_RECORD, agreement: agreed(9n, "a") },
    };
    const named = (...names: string[]) => names.map((name) => ({ name }));
    expect(observeVoters(createReviewInput(facts))).toMatchObject({
      ...{ copies: named("m9", "m8", "m7"), inOtherCluster: named("m6", "m5") },
      ...{ empty: ["m3", "m4"], unresponsive: ["m2"] },
    });
    const joined = {
      ...facts,
      responses: { initialMembers: initialMembers.slice(0, 4) },
      record: ACTIVE_RECORD,
    };
    expect(observeVoters(createReviewInput(joined)).inOtherCluster).toEqual([]);
  });
});
