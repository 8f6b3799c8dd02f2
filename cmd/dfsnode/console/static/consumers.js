// Who loads the cluster: the programs on mounts, and the accounts of gateways. Only operators get them.
import { bytes, few, html } from './ui.js'

const shownMax = 20

export function consumers({ Consumers: list }) {
  if (!list?.length) return null
  return html`
    <section aria-label="Programs and accounts">
      <h2>Programs and accounts, the busiest first</h2>
      <table>
        <thead><tr><th>Who</th><th>User</th><th>Machine</th><th class="number">Operations</th><th class="number">Read</th><th class="number">Written</th></tr></thead>
        <tbody>
          ${list.slice(0, shownMax).map((c) => html`
            <tr>
              <th scope="row">${c.Account ? `Account ${c.Account}` : c.Program || 'No account'}${c.Limited && html`<small>has a rate limit</small>`}</th>
              <td data-label="User">${c.User}</td>
              <td data-label="Machine">${c.Host}<small>${c.Mount}, session ${c.Session}</small></td>
              <td data-label="Operations" class="number">${few(c.Calls)}/s</td>
              <td data-label="Read" class="number">${bytes(c.Read)}/s</td>
              <td data-label="Written" class="number">${bytes(c.Written)}/s</td>
            </tr>`)}
        </tbody>
      </table>
      <p class="muted">To slow one down: <code>dfs limit set SESSION --bytes 20MiB --calls 500</code></p>
    </section>`
}
