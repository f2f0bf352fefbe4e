import { isDeepStrictEqual, inspect } from "node:util";

import type { KnownDifference } from "./known-differences";
import type { Outcome, Subject } from "./outcome";
import type { KvRequest } from "./request-generator";
import { withoutOrderOfTies } from "./unordered-ties";

/** A request with two different answers. */
export interface Difference {
  /** The position of the request in the sequence, from 0. */
  readonly at: number;
  readonly request: KvRequest;
  readonly reference: Outcome;
  readonly subject: Outcome;
}

/** The result of sending a sequence of requests to two servers. */
export interface Comparison {
  readonly unexplained: readonly Difference[];
  /** Names of the known differences that occurred. */
  readonly explainedBy: ReadonlySet<string>;
  /** How many requests the reference answered and refused. A sequence with errors alone proves little. */
  readonly responded: number;
  readonly refused: number;
}

/** After this many differences the stores no longer match, and further differences say nothing new. */
const differencesMax = 5;

/**
 * Sends each request to both servers. The next request follows after both answers.
 *
 * @param requests May depend on the responses: `learn` gets the reference's response before the next request
 *   is taken.
 */
export async function compareServers(
  requests: Iterable<KvRequest>,
  servers: { readonly reference: Subject; readonly subject: Subject },
  known: readonly KnownDifference[],
  learn: (request: KvRequest, reference: Outcome) => void = () => undefined,
): Promise<Comparison> {
  const unexplained: Difference[] = [];
  const explainedBy = new Set<string>();
  const counts = { answer: 0, error: 0 };
  let at = 0;
  for (const request of requests) {
    const [reference, subject] = await Promise.all([servers.reference(request), servers.subject(request)]);
    counts[reference.kind] += 1;
    if (!isDeepStrictEqual(comparable(request, reference), comparable(request, subject))) {
      const explanation = known.find((difference) => difference.matches(request, reference, subject));
      if (explanation !== undefined) explainedBy.add(explanation.name);
      else if (unexplained.push({ at, request, reference, subject }) === differencesMax) break;
    }
    learn(request, reference);
    at += 1;
  }
  return { unexplained, explainedBy, responded: counts.answer, refused: counts.error };
}

function comparable(request: KvRequest, outcome: Outcome): unknown {
  return outcome.kind === "error" ? outcome : withoutOrderOfTies(request, outcome.body);
}

/** All differences as text for a failure message. Empty if there are none. */
export function describeDifferences(differences: readonly Difference[]): string {
  const show = (value: unknown): string =>
    inspect(value, { depth: 12, breakLength: 110, maxArrayLength: 20, maxStringLength: 200 });
  return differences
    .map(
      ({ at, request, reference, subject }) =>
        `request ${at}: ${show(request)}\n  reference: ${show(reference)}\n  subject:   ${show(subject)}`,
    )
    .join("\n\n");
}
