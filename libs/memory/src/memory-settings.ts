import { size } from "@quorate/options";
import { MEMORY_LIMIT_MIN } from "./memory-limit";

/** The `--memory-limit` setting, which every process that serves clients has. */
export const MEMORY_SETTINGS = {
  memoryLimit: {
    schema: size(MEMORY_LIMIT_MIN).optional(),
    description:
      "Memory that this process may use, together with a broker that it starts. Caches, queues and heaps are sized from it. Unless given: the limit of the container, or half of the machine",
  },
} as const;
