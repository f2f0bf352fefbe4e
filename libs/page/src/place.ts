import { useEffect, useState } from "preact/hooks";

/** What the page shows. It stands in the address, so links and the back button work. */
export interface Place {
  readonly view: string;
  readonly prefix?: string | undefined;
  readonly key?: string | undefined;
}

export function linkTo({ view, prefix, key }: Place): string {
  const query = new URLSearchParams({ ...(prefix && { prefix }), ...(key && { key }) }).toString();
  return query === "" ? `#${view}` : `#${view}?${query}`;
}

export function usePlace(): Place {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const changed = (): void => setHash(location.hash);
    addEventListener("hashchange", changed);
    changed();
    return () => removeEventListener("hashchange", changed);
  }, []);
  const [view = "", query] = hash.slice(1).split("?");
  const values = new URLSearchParams(query);
  return { view, prefix: values.get("prefix") ?? undefined, key: values.get("key") ?? undefined };
}
