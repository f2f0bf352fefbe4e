import type { Advice } from "@quorate/options";

/**
 * The versions of Node.js and nats-server that a Quorate release includes. Older versions may lack security
 * fixes.
 */
export const SHIPPED_VERSIONS = { node: "26.15.1", "nats-server": "2.15.1" } as const;

/** Returns the warning for an old program, or `undefined` if it is current. */
export function oldProgramAdvice(
  program: keyof typeof SHIPPED_VERSIONS,
  version: string,
): Advice | undefined {
  const shipped = SHIPPED_VERSIONS[program];
  if (!isOlder(version, shipped)) return undefined;
  return {
    text: `${program} ${version} is old, and may lack security fixes`,
    remedy: `Install ${shipped} or newer. The archive, the Debian package and the image of Quorate have it.`,
  };
}

export function isOlder(version: string, otherVersion: string): boolean {
  return version.localeCompare(otherVersion, "en", { numeric: true }) < 0;
}
