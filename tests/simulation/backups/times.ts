export const SECOND = 1000;
export const DAY = 86_400 * SECOND;
/** The manual's time for noticing a lost or unreadable object, a dead target and a rollback. */
export const DETECTION_MS = 120 * SECOND;
/**
 * Within this time after the last accident, agents must have repaired all that they can. It covers the
 * detection and one failed attempt.
 */
export const SETTLE_MS = DETECTION_MS + 80 * SECOND;
