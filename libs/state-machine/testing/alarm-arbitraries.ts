import * as fc from "fast-check";
import type { AlarmType, Command } from "../src/types";

const memberId = fc.constantFrom(0n, 1n, 2n ** 64n - 1n);

/** Most of these deactivate alarms. Otherwise nearly all commands would be refused, which tests little. */
export const alarmCommands: fc.Arbitrary<Command> = fc
  .record({
    action: fc.constantFrom("activate" as const, "deactivate" as const, "deactivate" as const),
    type: fc.constantFrom<AlarmType | undefined>("no-space", "no-space", "no-space", "corrupt", undefined),
    memberId,
  })
  .map((request): Command => ({ kind: "alarm", request }));

/** Deactivates every alarm that the commands above can activate. */
export const ALL_CLEAR: readonly Command[] = (["no-space", "corrupt"] as const).flatMap((type) =>
  [0n, 1n, 2n ** 64n - 1n].map((id): Command => {
    return { kind: "alarm", request: { action: "deactivate", type, memberId: id } };
  }),
);
