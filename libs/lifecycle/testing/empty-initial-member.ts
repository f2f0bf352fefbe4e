import type { StartInput, Flags } from "../src/inputs";
import { nextStepWithAdvice, EMPTY_DIRECTORY, type FakeResponses } from "./starting-member";

export const INITIAL_MEMBERS = [2n, 1n, 3n].map((id) => ({ id, name: `m${id}` }));
export const EMPTY_RESPONSE = { kind: "empty", directoryId: "e", without: [] };

/** Returns the responses of m2 and m3. */
export function peerResponses(...responses: (object | undefined)[]): FakeResponses {
  return {
    initialMembers: responses.map((response, index) => ({
      id: BigInt(index + 2),
      name: `m${index + 2}`,
      response,
    })),
  };
}

/**
 * Returns the response of an initial member that has begun.
 *
 * @param directory The directory id of m1 in that member's agreement.
 */
export function begunResponse(directory?: string, copy?: object): object {
  const agreement = directory && { clusterId: 8n, directories: new Map([[1n, directory]]) };
  return { kind: "begun", copy, agreement };
}

/** Returns the next step of m1, an empty initial member among three, with what the operator is told. */
export function initialMemberStep(
  responses: FakeResponses,
  flags: Partial<Flags> = {},
  overrides: Partial<StartInput> = {},
): object {
  return nextStepWithAdvice(
    { initialMembers: INITIAL_MEMBERS, ...flags },
    EMPTY_DIRECTORY,
    responses,
    overrides,
  );
}
