import type { SimulatedMember } from "../simulated-member";
import type { Crashable } from "./world";

/**
 * How often each foreign member is started. This is normally more than the starts of any real member, so the
 * foreign ones look like newer incarnations to code that compares only this number.
 */
const STARTS = 20;

/** Combines the members of a foreign cluster, so that they start and crash together. */
export function asForeignCluster(members: readonly SimulatedMember[]): Crashable {
  return {
    name: "foreign-cluster",
    get running() {
      return members.some(({ running }) => running);
    },
    start: () => {
      for (const member of members) {
        for (let starts = 1; starts < STARTS; starts += 1) {
          member.start();
          member.crash(false);
        }
        member.start();
      }
    },
    crash: () => members.forEach((member) => member.crash(true)),
  };
}
