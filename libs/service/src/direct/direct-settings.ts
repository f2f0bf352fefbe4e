import { matching } from "@quorate/options";

const ALLOWED_FORMS = "auto, off, PORT or HOST:PORT";
const PORT_MAX = 65_535;

/** The option `--direct-connections`, which raft-nodes and `quorate member` share. */
export const DIRECT_SETTINGS = {
  directConnections: {
    schema: matching(/auto|off|(?:(?:[^\s/:,[\]]+|\[[0-9a-fA-F:]+\]):)?\d{1,5}/, ALLOWED_FORMS)
      .refine((setting) => Number(/\d*$/.exec(setting)![0]) <= PORT_MAX)
      .describe(ALLOWED_FORMS),
    description:
      "Address at which other processes of the cluster connect to this member directly, which is faster than through a broker. auto: a free port. off: no address. Without a direct connection, all messages go through the brokers",
    default: "auto",
  },
} as const;
