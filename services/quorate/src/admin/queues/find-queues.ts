import { successorOf } from "@quorate/base";
import { prefix, type KeyRange, type QuorateClient } from "@quorate/client";
import { PAUSE_SUFFIX } from "@quorate/queue";

const PAGE_KEYS = 1000;
/** A key of a job. Its id, or its time if it is delayed, begins with 16 digits. */
const JOB_KEY = /^(.+?)\/(jobs|ready|taken|delayed|dead|causes)\/\d{16}/s;

/**
 * Returns the sorted names of the queues in a range that have jobs or are paused. Nothing registers a queue,
 * so this reads the keys. It skips the jobs of a queue that it has found.
 */
export async function findQueues(range: KeyRange, client: Pick<QuorateClient, "range">): Promise<string[]> {
  const names = new Set<string>();
  for (let remaining = range; ;) {
    const { keyValues, more } = await client.range(remaining, { keysOnly: true, limit: PAGE_KEYS });
    let prefixToSkip: string | undefined;
    for (const { keyText } of keyValues) {
      const [, name, part] = JOB_KEY.exec(keyText) ?? [];
      if (part === "jobs" || part === "dead") names.add(name!);
      if (keyText.endsWith(PAUSE_SUFFIX) && keyText !== PAUSE_SUFFIX)
        names.add(keyText.slice(0, -PAUSE_SUFFIX.length));
      // A name that isn't valid UTF-8 can't be encoded back to the same bytes, so its prefix isn't skipped.
      prefixToSkip = name === undefined || name.includes("\uFFFD") ? undefined : `${name}/${part}/`;
    }
    if (!more) return [...names].sort();
    const start = prefixToSkip === undefined ? successorOf(keyValues.at(-1)!.key) : prefix(prefixToSkip).end!;
    remaining = { ...remaining, start };
  }
}
