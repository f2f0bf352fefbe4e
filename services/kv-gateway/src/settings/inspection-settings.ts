import { integer, listenUrl, listOf, oneOf, onOrOff } from "@quorate/options";

/**
 * The options for the web UI, for the statistics by key prefix, and for traces. They are spread into the
 * options of a process.
 */
export const INSPECTION_SETTINGS = {
  page: {
    schema: oneOf("on", "off"),
    description: "Whether the web UI is served at / of the client addresses",
    default: "on",
  },
  listenPageUrls: {
    schema: listOf(listenUrl).optional(),
    description:
      "Addresses that serve the web UI in place of the client addresses. They also serve the HTTP/JSON API, which the web UI uses",
  },
  prefixDepth: {
    schema: integer(0, 8),
    description:
      "How many leading parts of a key, separated by slashes, form its prefix. Metrics, the web UI and quorate top group requests and sizes by this prefix. 0: metrics name no prefixes",
    default: 2,
  },
  traceKeys: {
    schema: onOrOff(),
    description:
      "Puts the first key of each request, or the name of its lock or election, into its span. Spans never have values",
    default: false,
  },
} as const;

export function checkInspectionSettings(options: {
  readonly page: "on" | "off";
  readonly listenPageUrls?: readonly string[] | undefined;
}): string[] {
  const hasConflictingFlags = options.page === "off" && options.listenPageUrls !== undefined;
  return hasConflictingFlags ? ["--listen-page-urls can't be used with --page off"] : [];
}
