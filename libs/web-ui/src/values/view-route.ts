/**
 * The state of a view. It is stored in the URL's hash, so that links, reloading and the back button work. The
 * names of the fields are the query parameters. Keys are percent-encoded by `keyText`.
 */
export interface ViewRoute {
  readonly view: string;
  readonly prefix?: string | undefined;
  readonly key?: string | undefined;
  /** The expanded directories of the key tree. Default: those that contain `key`. */
  readonly open?: readonly string[] | undefined;
  /**
   * The pagination of each list: where its pages after the first begin, up to the shown one. See
   * {@link pageStarts}.
   */
  readonly page?: readonly string[] | undefined;
  /** The revision of `key` whose value is shown. Default: the current one. */
  readonly revision?: number | undefined;
  /** The revisions of `key` whose diffs are expanded. Default: the newest. */
  readonly expanded?: readonly string[] | undefined;
  /** Searches the whole history for versions of `key`. */
  readonly whole?: boolean | undefined;
  /** Also shows the changes that Kubernetes' controllers make all the time. */
  readonly noise?: boolean | undefined;
  readonly namespace?: string | undefined;
  /** The filter of a list: a kind of events, or of changes. */
  readonly show?: string | undefined;
  /** How far back a list of changes begins, until `from` is known. */
  readonly since?: string | undefined;
  /** The revision at which a list of changes begins. */
  readonly from?: number | undefined;
  readonly order?: string | undefined;
  /** How many rows are shown. */
  readonly rows?: number | undefined;
  readonly queue?: string | undefined;
  readonly state?: string | undefined;
  /** The unique id of a job. */
  readonly job?: string | undefined;
}

/** Converts a field of the route to the values of a query parameter, and back. */
interface Codec<T> {
  read(texts: readonly string[]): T | undefined;
  write(value: T): readonly string[];
}

const TEXT: Codec<string> = {
  read: ([text]) => text || undefined,
  write: (text) => (text === "" ? [] : [text]),
};
const COUNT: Codec<number> = {
  read: ([text = ""]) => (/^[1-9]\d{0,15}$/.test(text) ? Number(text) : undefined),
  write: (count) => [`${count}`],
};
const FLAG: Codec<boolean> = {
  read: ([text]) => text === "yes" || undefined,
  write: (isSet) => (isSet ? ["yes"] : []),
};
/** An empty list differs from a missing one, so it is written as one empty value. */
const LIST: Codec<readonly string[]> = {
  read: (texts) => (texts.length === 0 ? undefined : texts.filter((text) => text !== "")),
  write: (texts) => (texts.length === 0 ? [""] : texts),
};

type Field = Exclude<keyof ViewRoute, "view">;

const CODECS: { readonly [Name in Field]: Codec<NonNullable<ViewRoute[Name]>> } = {
  prefix: TEXT,
  key: TEXT,
  open: LIST,
  page: LIST,
  revision: COUNT,
  expanded: LIST,
  whole: FLAG,
  noise: FLAG,
  namespace: TEXT,
  show: TEXT,
  since: TEXT,
  from: COUNT,
  order: TEXT,
  rows: COUNT,
  queue: TEXT,
  state: TEXT,
  job: TEXT,
};
const FIELDS = Object.keys(CODECS) as Field[];

export function linkTo(route: ViewRoute): string {
  const encodeField = <Name extends Field>(name: Name): readonly string[] => {
    const value = route[name];
    return value === undefined ? [] : CODECS[name].write(value);
  };
  const query = new URLSearchParams(FIELDS.flatMap((name) => encodeField(name).map((text) => [name, text])));
  // A slash needs no escape here, and keys are full of them.
  return query.size === 0 ? `#${route.view}` : `#${route.view}?${query.toString().replaceAll("%2F", "/")}`;
}

/** Reads what {@link linkTo} has written. A malformed field counts as missing. */
export function parseRoute(hash: string): ViewRoute {
  const [, view = "", query] = /^#?([^?]*)\??(.*)$/s.exec(hash)!;
  const values = new URLSearchParams(query);
  return {
    view,
    ...Object.fromEntries(FIELDS.map((name) => [name, CODECS[name].read(values.getAll(name))])),
  };
}

/** Returns the choice that a query parameter names, or else the first one. */
export function choiceOrFirst<Choice extends string>(
  choices: readonly Choice[],
  text: string | undefined,
): Choice {
  return choices.find((choice) => choice === text) ?? choices[0]!;
}

/**
 * Returns where the second and later pages of a list begin.
 *
 * @param list The list's name, which has no line feed.
 */
export function pageStarts({ page = [] }: ViewRoute, list: string): string[] {
  return page.filter((entry) => entry.startsWith(`${list}\n`)).map((entry) => entry.slice(list.length + 1));
}

export function withPageStarts(route: ViewRoute, list: string, starts: readonly string[]): ViewRoute {
  const others = (route.page ?? []).filter((entry) => !entry.startsWith(`${list}\n`));
  const page = [...others, ...starts.map((start) => `${list}\n${start}`)];
  return { ...route, page: page.length === 0 ? undefined : page };
}

export function expandedDirectories({ open, key = "" }: ViewRoute): readonly string[] {
  return open ?? [...key.matchAll(/(?!^)\//g)].map(({ index }) => key.slice(0, index + 1));
}

/** Returns the route that opens a key beside the list that `route` shows. */
export function routeToKey(route: ViewRoute, key: string | undefined): ViewRoute {
  return { view: "keys", prefix: route.prefix, open: expandedDirectories(route), page: route.page, key };
}

export function toggleItem(list: readonly string[], item: string): string[] {
  return list.includes(item) ? list.filter((other) => other !== item) : [...list, item];
}
