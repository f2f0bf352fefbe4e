/**
 * The version of all Quorate programs. etcd clients don't see it: they see the etcd version that the gateway
 * is compatible with.
 */
export const QUORATE_VERSION = "0.5.0";

/**
 * The git commit of this build. The bundler substitutes it. It is undefined when the sources run unbundled.
 */
declare const BUILT_COMMIT: string | undefined;

/** The first eight digits of the commit that was built, with `-dirty` if files had changed since. */
export const QUORATE_COMMIT = typeof BUILT_COMMIT === "undefined" ? "unknown" : BUILT_COMMIT;

/** The version with the commit as SemVer build metadata, which identifies this build: `1.2.3+1a2b3c4d`. */
export const QUORATE_BUILD = `${QUORATE_VERSION}+${QUORATE_COMMIT}`;
