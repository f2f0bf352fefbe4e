import { matching } from "@quorate/options";

const FORM = "auto, off, PORT or HOST:PORT";
const PORT_MAX = 65_535;

/** Shared by raft-nodes and whole members. */
export const DIRECT_SETTINGS = {
  directConnections: {
    schema: matching(/auto|off|(?:(?:[^\s/:,[\]]+|\[[0-9a-fA-F:]+\]):)?\d{1,5}/, FORM)
      .refine((given) => Number(/\d*$/.exec(given)![0]) <= PORT_MAX)
      .describe(FORM),
    description:
      "Address at which other processes of the cluster connect to this member directly, which is faster than through a broker. auto: a free port. off: no address. Without a direct connection, all messages go through the brokers",
    default: "auto",
  },
} as const;
