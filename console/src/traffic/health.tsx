/** A region's or a service's health, with the reason. */
export function Health({ health, why }: { health: string; why: string }) {
  const mood = health === "healthy" ? "good" : health === "down" ? "bad" : "warn";
  return (
    <span>
      <b class={mood}>{health}</b>
      {why !== "" && `: ${why}`}
    </span>
  );
}
