import { listOf, oneOf, onOrOff, text } from "@quorate/options";

/**
 * The options that control what is served over HTTP, and to whom. They are spread into the options of a
 * process.
 */
export const ACCESS_SETTINGS = {
  corsOrigins: {
    schema: listOf(text()).optional(),
    description:
      "Other origins whose web pages may send requests over HTTP, such as https://example.com; *: all. Unless given, none",
  },
  enableGrpcGateway: {
    schema: oneOf("true", "false"),
    description:
      "Whether the API is served as HTTP/JSON. false also turns off the web UI, which needs that API",
    default: "true",
  },
  hostWhitelist: {
    schema: listOf(text()).optional(),
    description:
      "The only hosts that HTTP requests without TLS may be addressed to; *: all. Unless given, browsers must use an IP address, localhost or an advertised name, against DNS rebinding",
  },
  metricsWithNames: {
    schema: onOrOff(),
    description:
      "Serves the metrics that name prefixes, queues, users and applications at --listen-metrics-urls although authentication is on. They need no login",
    default: false,
  },
} as const;
