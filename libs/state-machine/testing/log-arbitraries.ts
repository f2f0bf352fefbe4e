import * as fc from "fast-check";
import { commands as storeCommands } from "../../mvcc/testing/request-arbitraries";
import { leaseCommands } from "./lease-arbitraries";

/** Logs of random commands, entry by entry. */
export const logs = fc.array(
  fc.array(fc.oneof({ weight: 5, arbitrary: storeCommands }, { weight: 2, arbitrary: leaseCommands }), {
    maxLength: 4,
  }),
  { minLength: 1, maxLength: 24, size: "max" },
);
