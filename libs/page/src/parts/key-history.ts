import { earlierVersions, readKey, watch, type Version } from "../gateway/keys";
import { useWork, type Loaded } from "../loading";

export const VERSIONS_MAX = 50;

export interface KeyHistory {
  /** Newest first. */
  readonly versions: readonly Version[];
  /** `undefined` while the key doesn't exist. */
  readonly current: Version | undefined;
  /** True if the whole history of the store is searched. */
  readonly isWhole: boolean;
  readonly compactRevision: number | undefined;
}

/**
 * Follows a key. The versions since its creation take one read each. Anything before needs a watch through the whole
 * history of the store, so that is done only on request, or if the key is gone.
 */
export function useKeyHistory(key: string, wantsWhole: boolean): Loaded<KeyHistory> {
  return useWork(
    async (signal, show) => {
      const { found, revision } = await readKey(key, 0, signal);
      const isWhole = wantsWhole || found === undefined;
      let versions: Version[] = [];
      let compactRevision: number | undefined;
      const add = (more: readonly (Version | undefined)[]): void => {
        const known = [...versions, ...more].filter((version) => version !== undefined);
        const byRevision = new Map(known.map((version) => [version.revision, version]));
        versions = [...byRevision.values()].sort((a, b) => b.revision - a.revision).slice(0, VERSIONS_MAX);
        // While the watch is in the past, its newest version is not the current one.
        const last = (versions[0]?.revision ?? 0) > revision ? versions[0] : found;
        show({ value: { versions, current: last?.value && last, isWhole, compactRevision } });
      };
      add([found]);
      for await (const version of found ? earlierVersions(found, signal) : []) {
        add([version]);
        if (versions.length === VERSIONS_MAX) break;
      }
      for await (const news of watch({ key, from: isWhole ? 1 : revision + 1 }, signal)) {
        compactRevision = news.compactRevision ?? compactRevision;
        // The version that the key had at the compaction has no event any more.
        if (news.compactRevision !== undefined)
          add([(await readKey(key, news.compactRevision, signal)).found]);
        add(news.versions);
      }
    },
    [key, wantsWhole],
  );
}
