/** The version of all Quorate programs. Clients see the version of etcd that the gateway is compatible with. */
export const QUORATE_VERSION = "0.4.0";

/** The bundler puts the commit here. Sources that run without it have none. */
declare const BUILT_COMMIT: string | undefined;

/** The first eight digits of the commit that was built, with `-dirty` if files had changed since. */
export const QUORATE_COMMIT = typeof BUILT_COMMIT === "undefined" ? "unknown" : BUILT_COMMIT;

/** Tells this build from all others, in the form of semantic versions: `1.2.3+1a2b3c4d`. */
export const QUORATE_BUILD = `${QUORATE_VERSION}+${QUORATE_COMMIT}`;
