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
   * The pagination state of all lists in the view. For each list, it holds the keys at which the visited
   * pages begin, from the second page up to the current one. See {@link pageStarts}.
   */
  readonly page?: readonly string[] | undefined;
  /** The revision of `key` whose value is shown. Default: the current one. */
  readonly revision?: number | undefined;
  /** The revisions of `key` whose diffs are expanded. Default: the newest. */
  readonly expanded?: readonly string[] | undefined;
  /** If true, the store's whole history is searched for versions of `key`. */
  readonly whole?: boolean | undefined;
  /** If true, the routine changes that Kubernetes' controllers make all the time are shown too. */
  readonly noise?: boolean | undefined;
  /** The Kubernetes namespace whose changes are shown. */
  readonly namespace?: string | undefined;
  /** The filter of a list: which kind of timeline events, or which kind of key changes, is shown. */
  readonly show?: string | undefined;
  /**
   * How far back in time a list of changes begins, such as "1h". The view resolves this period to the
   * revision `from`.
   */
  readonly since?: string | undefined;
  /** The revision at which a list of changes begins. */
  readonly from?: number | undefined;
  /** What a table is sorted by. */
  readonly order?: string | undefined;
  /** How many rows are shown. */
  readonly rows?: number | undefined;
  /** The name of the work queue that is open. */
  readonly queue?: string | undefined;
  /** The job state, such as "dead", whose jobs are listed. */
  readonly state?: string | undefined;
  /** The unique id of a job. */
  readonly job?: string | undefined;
}

/** Converts a field of the route to the values of a query parameter, and back. */
interface QueryParameterCodec<T> {
  read(texts: readonly string[]): T | undefined;
  write(value: T): readonly string[];
}

const TEXT_CODEC: QueryParameterCodec<string> = {
  read: ([text]) => text || undefined,
  write: (text) => (text === "" ? [] : [text]),
};
const POSITIVE_INTEGER_CODEC: QueryParameterCodec<number> = {
  read: ([text = ""]) => (/^[1-9]\d{0,15}$/.test(text) ? Number(text) : undefined),
  write: (count) => [`${count}`],
};
const FLAG_CODEC: QueryParameterCodec<boolean> = {
  read: ([text]) => text === "yes" || undefined,
  write: (isSet) => (isSet ? ["yes"] : []),
};
/**
 * The codec of a list field. An empty list must be distinguishable from a missing list, so it is written as
 * one empty value.
 */
const LIST_CODEC: QueryParameterCodec<readonly string[]> = {
  read: (texts) => (texts.length === 0 ? undefined : texts.filter((text) => text !== "")),
  write: (texts) => (texts.length === 0 ? [""] : texts),
};

type RouteField = Exclude<keyof ViewRoute, "view">;

const CODECS: { readonly [Name in RouteField]: QueryParameterCodec<NonNullable<ViewRoute[Name]>> } = {
  prefix: TEXT_CODEC,
  key: TEXT_CODEC,
  open: LIST_CODEC,
  page: LIST_CODEC,
  revision: POSITIVE_INTEGER_CODEC,
  expanded: LIST_CODEC,
  whole: FLAG_CODEC,
  noise: FLAG_CODEC,
  namespace: TEXT_CODEC,
  show: TEXT_CODEC,
  since: TEXT_CODEC,
  from: POSITIVE_INTEGER_CODEC,
  order: TEXT_CODEC,
  rows: POSITIVE_INTEGER_CODEC,
  queue: TEXT_CODEC,
  state: TEXT_CODEC,
  job: TEXT_CODEC,
};
const ROUTE_FIELDS = Object.keys(CODECS) as RouteField[];

export function linkTo(route: ViewRoute): string {
  const encodeField = <Name extends RouteField>(name: Name): readonly string[] => {
    const value = route[name];
    return value === undefined ? [] : CODECS[name].write(value);
  };
  const query = new URLSearchParams(
    ROUTE_FIELDS.flatMap((name) => encodeField(name).map((text) => [name, text])),
  );
  // Slashes are left unescaped: they are legal in a URL's hash, and keys are full of them.
  return query.size === 0 ? `#${route.view}` : `#${route.view}?${query.toString().replaceAll("%2F", "/")}`;
}

/** Parses a URL hash that {@link linkTo} has created. A malformed field counts as missing. */
export function parseRoute(hash: string): ViewRoute {
  const [, view = "", query] = /^#?([^?]*)\??(.*)$/s.exec(hash)!;
  const queryParameters = new URLSearchParams(query);
  return {
    view,
    ...Object.fromEntries(
      ROUTE_FIELDS.map((name) => [name, CODECS[name].read(queryParameters.getAll(name))]),
    ),
  };
}

/** Returns the element of `choices` that equals the query parameter `text`, or else the first element. */
export function choiceOrFirst<Choice extends string>(
  choices: readonly Choice[],
  text: string | undefined,
): Choice {
  return choices.find((choice) => choice === text) ?? choices[0]!;
}

/**
 * Returns where each visited page of a list begins, from the second page up to the current one.
 *
 * @param list The list's name, which has no line feed.
 */
export function pageStarts({ page = [] }: ViewRoute, list: string): string[] {
  return page.filter((entry) => entry.startsWith(`${list}\n`)).map((entry) => entry.slice(list.length + 1));
}

export function withPageStarts(route: ViewRoute, list: string, starts: readonly string[]): ViewRoute {
  const entriesOfOtherLists = (route.page ?? []).filter((entry) => !entry.startsWith(`${list}\n`));
  const page = [...entriesOfOtherLists, ...starts.map((start) => `${list}\n${start}`)];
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
