// A member and the services on its machine often share one file of variables. Before 0.3.0 only the member read QUORATE_LISTEN_METRICS_URLS,
// so such files give one address to several processes. Only one can listen there. The others warn and run without it.
import { messageOf } from "@quorate/base";
import { ListenError } from "./listen";
import type { Logger } from "../telemetry/logger";
import { ConfigurationError } from "../options/configuration-error";
import type { Environment } from "../options/define-options";

const VARIABLE = "QUORATE_LISTEN_METRICS_URLS";

/** True if another process may have got the same address. */
export function isSharedMetricsUrl(url: string, env: Environment = process.env): boolean {
  return (env[VARIABLE] ?? "").split(",").some((shared) => shared.trim() === url);
}

/**
 * Calls `listen` with the addresses for metrics. If that fails and they are shared, calls it again with none.
 *
 * @param isMember The variable is meant for a member, so it goes on only if a service has been faster. Another cause may pass by a restart.
 */
export async function listenUnlessShared<Listening>(
  urls: readonly string[],
  listen: (urls: readonly string[]) => Promise<Listening>,
  logger: Pick<Logger, "warn"> | undefined,
  isMember = false,
): Promise<Listening> {
  try {
    return await listen(urls);
  } catch (error) {
    const isTaken = error instanceof ListenError && error.isInUse;
    if (!urls.some((url) => isSharedMetricsUrl(url)) || (isMember && !isTaken)) throw error;
    warnOfSharedMetricsUrls(logger, messageOf(error));
    return listen([]);
  }
}

/** Reads a service's options. A shared address may need a member's settings, such as --auto-tls: `ignored` says why it is left out. */
export function parseUnlessShared<Options>(
  parse: (argv: readonly string[], env: Environment) => Options,
): (argv: readonly string[], env: Environment) => { readonly options: Options; readonly ignored?: string } {
  return (argv, env) => {
    try {
      return { options: parse(argv, env) };
    } catch (error) {
      if (!(error instanceof ConfigurationError) || !env[VARIABLE]) throw error;
      const ignored = error.message.split("\n").slice(1).join(";").trim();
      return { options: parse(argv, { ...env, [VARIABLE]: undefined }), ignored };
    }
  };
}

export function warnOfSharedMetricsUrls(logger: Pick<Logger, "warn"> | undefined, reason: string): void {
  logger?.warn(
    `${VARIABLE} is ignored, so metrics and health checks at that address are not those of this process`,
    {
      reason,
      remedy: "give each process an address of its own with --listen-metrics-urls",
    },
  );
}
