import type { Clock } from "@quorate/base";
import type { Logger } from "@quorate/service";
import { decideFounding, type FoundingDecision, type FoundingSituation } from "./decide-founding";
import type { Founders } from "./founders";
import { describeCopies, LOST_DISKS_REMEDY } from "./founding-texts";

export interface FoundingWait<T> {
  readonly situation: Omit<FoundingSituation, "others">;
  /** Returns the outcome of a decision. `undefined`: the wait goes on. */
  readonly settle: (decision: FoundingDecision) => T | undefined | Promise<T | undefined>;
  /** Tells an operator what to do about founders that don't answer. */
  readonly remedyFor: (missing: readonly string[]) => string;
}

/** Nothing is logged before this, because founders rarely start at the same moment. */
const SILENT_MS = 10_000;
const REPEAT_TEXT_MS = 30_000;
/** Pause between two log lines with different texts. */
const NEW_TEXT_MS = 3000;

const TOO_OLD = "A founder that runs too old a build is not heard";

/** Asks the other founders until there is an outcome. Logs the names of the missing ones. */
export async function awaitFounding<T>(
  { situation, settle, remedyFor }: FoundingWait<T>,
  {
    founders,
    clock,
    logger,
  }: { readonly founders: Founders; readonly clock: Clock; readonly logger: Logger },
): Promise<T> {
  const silentUntil = clock.now() + SILENT_MS;
  let logged = { text: "", at: -Infinity };
  for (;;) {
    const decision = await decide(situation, founders);
    const outcome = await settle(decision);
    if (outcome !== undefined) return outcome;
    const text = waitingFor(decision);
    const now = clock.now();
    const isDue = now - logged.at >= (text === logged.text ? REPEAT_TEXT_MS : NEW_TEXT_MS);
    if (text !== undefined && now >= silentUntil && isDue) {
      logged = { text, at: now };
      const remedy = decision.kind === "wait" ? remedyFor(decision.missing) : LOST_DISKS_REMEDY;
      logger.warn(`waiting ${text}`, { remedy, ...(decision.kind === "wait" && { note: TOO_OLD }) });
    }
    await founders.pause();
  }
}

/** Returns `undefined` if only the start of another founder is missing, which takes a moment. */
function waitingFor(decision: FoundingDecision): string | undefined {
  if (decision.kind === "begin") return undefined;
  if (decision.kind === "has-run") {
    const lost = decision.hasLost ? "has lost its data" : "has none of its data";
    return `for the cluster to serve: it has run, and this member ${lost}. They are on ${describeCopies(decision.copies)}`;
  }
  return decision.missing.length === 0
    ? undefined
    : `for ${decision.missing.join(", ")}: a new cluster begins only when every founder has said that it is empty`;
}

/** All founders may be empty while members that were added later still have the data. */
async function decide(
  situation: FoundingWait<unknown>["situation"],
  founders: Founders,
): Promise<FoundingDecision> {
  const decision = decideFounding({ ...situation, others: await founders.ask() });
  if (decision.kind !== "begin" || !decision.isNew) return decision;
  const name = await founders.findMember();
  return name === undefined
    ? decision
    : { kind: "has-run", hasLost: false, copies: [{ name, copy: undefined }] };
}
