import { matching } from "../options/schemas";

const FORM = "auto, off, PORT or HOST:PORT";
const PORT_MAX = 65_535;

/** Shared by raft-nodes and whole members. */
export const DIRECT_SETTINGS = {
  directConnections: {
    schema: matching(/auto|off|(?:(?:[^\s/:,[\]]+|\[[0-9a-fA-F:]+\]):)?\d{1,5}/, FORM)
      .refine((given) => Number(/\d*$/.exec(given)![0]) <= PORT_MAX)
      .describe(FORM),
    description:
      "Where other processes of the cluster connect to this member directly, because this is faster than a broker. auto: a free port. off: nowhere. Without such a connection, all messages go through the brokers",
    default: "auto",
  },
} as const;
