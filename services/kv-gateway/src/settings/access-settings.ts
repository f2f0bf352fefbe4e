import { listOf, oneOf, text } from "@quorate/service";

/** Options for what HTTP serves to whom, to be spread into those of a process. */
export const ACCESS_SETTINGS = {
  corsOrigins: {
    schema: listOf(text()),
    description: "Origins whose web pages may send requests over HTTP, such as https://example.com; *: all",
    default: ["*"],
  },
  enableGrpcGateway: {
    schema: oneOf("true", "false"),
    description:
      "Whether the API is served as HTTP/JSON. false also turns off the web UI, which needs that API",
    default: "true",
  },
  hostWhitelist: {
    schema: listOf(text()),
    description:
      "Host names that HTTP requests without TLS may be addressed to, against DNS rebinding; *: all",
    default: ["*"],
  },
} as const;
