import { problemsOf, verdictOf, type Overview } from "@quorate/inspection";
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { conditionOf, type Condition } from "./condition";
import { readEvents, readOverview } from "./gateway/cluster";
import { RefusedError, session } from "./gateway/requests";
import { readRights } from "./gateway/rights";
import { useLoaded, type Loaded } from "./loading";
import { Failure } from "./parts/layout";
import { iconUrl, Sign } from "./parts/sign";
import { Time } from "./parts/times";
import { linkTo, usePlace } from "./place";
import { ClusterView } from "./views/cluster-view";
import { KeysView } from "./views/keys-view";
import { LoadView } from "./views/load-view";
import { LocksView } from "./views/locks-view";
import { LoginView } from "./views/login-view";
import { StorageView } from "./views/storage-view";
import { TimelineView } from "./views/timeline-view";
import { WatchView } from "./views/watch-view";

const VIEWS = {
  cluster: "Cluster",
  timeline: "Timeline",
  load: "Load",
  keys: "Keys",
  locks: "Locks",
  watch: "Watch",
  storage: "Storage",
};
const VIEWS_WITH_EVENTS = ["cluster", "timeline", "load"];
const OVERVIEW_EVERY_MS = 500;
/** The title and the icon of a hidden tab still tell the state. */
const HIDDEN_EVERY_MS = 15_000;
const EVENTS_EVERY_MS = 3000;

export function App(): VNode {
  const place = usePlace();
  const view = Object.hasOwn(VIEWS, place.view) ? place.view : "cluster";
  const [isEditing, setEditing] = useState(false);
  const [needsLogin, setNeedsLogin] = useState(false);
  const loaded = useLoaded(
    // Asking on without a login would fill the audit log with refusals.
    async (signal) => (needsLogin ? undefined : await readOverview(signal)),
    [needsLogin],
    OVERVIEW_EVERY_MS,
    HIDDEN_EVERY_MS,
  );
  const overview = loaded.value;
  const wantsEvents = overview !== undefined && VIEWS_WITH_EVENTS.includes(view);
  const timeline = useLoaded(
    async (signal) => (wantsEvents ? await readEvents(signal) : undefined),
    [wantsEvents],
    EVENTS_EVERY_MS,
  );
  const events = timeline.value ?? [];
  // Reading the roles needs a leader, so it is repeated when one is back.
  const hasLeader = overview?.members.some(({ role }) => role === "leader") === true;
  const rights = useLoaded(readRights, [session.user !== undefined && hasLeader]);
  const name = overview?.cluster ?? location.host;
  const condition: Condition = needsLogin ? { tone: "unknown", title: "Log in" } : conditionOf(loaded);
  useTab(name, condition);
  if (loaded.error instanceof RefusedError && loaded.error.needsLogin) setNeedsLogin(true);
  if (needsLogin) return <LoginView />;
  return (
    <>
      <header>
        <h1>
          <small>Quorate</small> {name}{" "}
          <span class={`condition ${condition.tone}`}>
            <Sign tone={condition.tone} /> {condition.title}
          </span>
        </h1>
        <nav>
          {Object.entries(VIEWS).map(([each, title]) => (
            <a href={linkTo({ view: each })} aria-current={each === view && "page"}>
              {title}
            </a>
          ))}
        </nav>
        <div class="user">
          {rights.value?.mayWrite && (
            <label>
              <input type="checkbox" checked={isEditing} onChange={() => setEditing(!isEditing)} /> Allow
              editing
            </label>
          )}
          {session.user !== undefined && <button onClick={logOut}>Log out {session.user}</button>}
        </div>
      </header>
      <main class={loaded.error && "stale"}>
        <Verdict {...loaded} />
        {session.isOnlyForHealth && (
          <p>
            You logged in without a leader, so you see only members and timeline. Log in again once there is
            one.
          </p>
        )}
        {overview && view === "cluster" && <ClusterView overview={overview} events={events} />}
        {overview && view === "timeline" && <TimelineView {...timeline} />}
        {overview && view === "load" && <LoadView overview={overview} events={events} />}
        {overview && view === "keys" && <KeysView place={place} isEditing={isEditing} />}
        {overview && view === "locks" && rights.value && (
          <LocksView prefix={place.prefix ?? ""} rights={rights.value} />
        )}
        {overview && view === "locks" && <Failure to="read your roles" error={rights.error} />}
        {overview && view === "watch" && <WatchView prefix={place.prefix ?? ""} />}
        {overview && view === "storage" && <StorageView overview={overview} />}
      </main>
    </>
  );
}

function useTab(name: string, { tone, title }: Condition): void {
  useEffect(() => {
    document.title = `${title} · ${name} · Quorate`;
    document.querySelector<HTMLLinkElement>("link[rel=icon]")!.href = iconUrl(tone);
  }, [name, tone, title]);
}

function Verdict({ value, error }: Loaded<Overview | undefined>): VNode {
  if (error === undefined) {
    const text = value ? verdictOf(value).text : "Asking the members…";
    const problems = value ? problemsOf(value).length : 0;
    return (
      <p role="status" class={`verdict ${conditionOf({ value }).tone}`}>
        {text}{" "}
        {problems > 0 && (
          <a href={linkTo({ view: "cluster" })}>
            {problems === 1 ? "1 thing needs" : `${problems} things need`} attention.
          </a>
        )}
      </p>
    );
  }
  const others = (value?.members ?? []).flatMap(({ name, clientUrls }) =>
    clientUrls
      .filter((url) => /^https?:\/\//.test(url) && url !== location.origin)
      .map((url) => <a href={url}>Ask {name}</a>),
  );
  return (
    <p role="status" class="verdict error">
      {location.host} doesn't answer ({error.message}).{" "}
      {value && (
        <>
          What you see is out of date: it is from <Time time={value.time} />.
        </>
      )}{" "}
      {others}
    </p>
  );
}

function logOut(): void {
  void session
    .logOut()
    .catch(() => alert("The cluster has not confirmed the logout. Your token stays valid until it expires."))
    .finally(() => location.reload());
}
