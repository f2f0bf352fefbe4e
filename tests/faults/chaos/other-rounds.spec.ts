import { WORKLOADS } from "./round-loads";
import { declareRounds, GATE_ROUND, ROUNDS, type RoundName } from "./rounds";

declareRounds((Object.keys(ROUNDS) as RoundName[]).filter((name) => name !== GATE_ROUND));

it("the rounds include every workload", () => {
  expect(new Set(Object.values(ROUNDS).flatMap(({ workloads }) => workloads))).toEqual(new Set(WORKLOADS));
});
