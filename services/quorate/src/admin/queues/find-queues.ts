import { successorOf } from "@quorate/base";
import { prefix, type KeyRange, type QuorateClient } from "@quorate/client";
import { PAUSE_SUFFIX } from "@quorate/queue";

const PAGE_KEYS = 1000;
/**
 * Matches the key of a job: the queue name, a section such as `jobs` or `dead`, and 16 digits. The digits
 * start the job's id, or the due time of a delayed job.
 */
const JOB_KEY_PATTERN = /^(.+?)\/(jobs|ready|taken|delayed|dead|causes)\/\d{16}/s;

/**
 * Returns the sorted names of the queues in a key range that have jobs or are paused. There is no registry of
 * queues, so this function scans the keys. Once a queue is found, the scan skips its remaining jobs.
 */
export async function findQueues(range: KeyRange, client: Pick<QuorateClient, "range">): Promise<string[]> {
  const names = new Set<string>();
  for (let remainingRange = range; ;) {
    const { keyValues, more } = await client.range(remainingRange, { keysOnly: true, limit: PAGE_KEYS });
    let prefixToSkip: string | undefined;
    for (const { keyText } of keyValues) {
      const [, name, section] = JOB_KEY_PATTERN.exec(keyText) ?? [];
      if (section === "jobs" || section === "dead") names.add(name!);
      if (keyText.endsWith(PAUSE_SUFFIX) && keyText !== PAUSE_SUFFIX)
        names.add(keyText.slice(0, -PAUSE_SUFFIX.length));
      // A name that isn't valid UTF-8 can't be encoded back to the same bytes, so its prefix isn't skipped.
      prefixToSkip = name === undefined || name.includes("\uFFFD") ? undefined : `${name}/${section}/`;
    }
    if (!more) return [...names].sort();
    const start = prefixToSkip === undefined ? successorOf(keyValues.at(-1)!.key) : prefix(prefixToSkip).end!;
    remainingRange = { ...remainingRange, start };
  }
}
