export const SECOND = 1000;
export const DAY = 86_400 * SECOND;
/** The manual's time for noticing a lost or unreadable object, a dead target and a rollback. */
export const NOTICE_MS = 120 * SECOND;
/** Within this time after the last accident, agents must have repaired all that they can. It covers the detection and one failed attempt. */
export const CALM_MS = NOTICE_MS + 80 * SECOND;
