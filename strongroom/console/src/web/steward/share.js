// Shares a version until a date, and takes that back.

import { again, ask, call } from '../calls.js'
import { h } from '../dom.js'
import { date, plural, quoted, visible } from '../format.js'
import { attempt, button, field, form } from '../forms.js'
import { command, heading, icon, notice, problem, quiet, section, state, table } from '../ui.js'
import { source } from './places.js'
import { choices, versions } from './sets.js'

const KINDS = [
  ['user', 'a user'],
  ['role', 'a role'],
  ['person', 'one person in a role'],
]
const DAY_MS = 86_400_000

const reader = (it) => visible(`${it.person ? `${it.person} in ` : ''}${it.with.replace('/', ' ')}`)

/** The lines to paste name only what is shared today. */
function forTheTeam(shares, endpoint) {
  const names = [...new Set(shares.map((it) => it.version))]
  if (names.length === 0) return quiet('The lines for them to paste appear here once a version is shared.')
  return [
    quiet('With their own key or login, in a folder that has the operators’ ca.pem:'),
    [
      `export AWS_ENDPOINT_URL=${quoted(endpoint)}${endpoint.startsWith('https') ? ' AWS_CA_BUNDLE="$PWD/ca.pem"' : ''}`,
      ...names.flatMap((name) => [`aws s3 ls s3://${name}/`, `strongroom mount s3://${name} /tmp/${name}`]),
    ].map((it) => h('p', {}, command(it))),
  ]
}

/** A policy accepts any name, and few stewards may ask which names exist. */
function spelling(name = '', shares) {
  const known = shares.map((it) => it.with.split('/')[1])
  if (known.includes(name)) return
  const other = known.find((it) => it.toLowerCase() === name.toLowerCase()) ?? name.toLowerCase()
  return other !== name && `Letter case counts: a share with ${visible(name)} gives ${visible(other)} nothing.`
}

export function share({ bucket, version }, values) {
  const [all, known] = [versions(bucket), ask('shares', { bucket })]
  if (!all.value || !known.value) return [heading('Share'), problem(all.value ? known : all, 'You cannot share it')]
  if (all.value.length === 0) return [heading('Share'), quiet('It has no version to share yet.')]
  const today = date(Date.now())
  if (!values.kind)
    Object.assign(values, { kind: 'user', version: version ?? all.value[0].tag, until: date(Date.now() + 30 * DAY_MS) })
  const { shares, others, policy, endpoint } = known.value
  const doubt = spelling(values.name?.trim(), shares)
  const change = async (how, share, done) => {
    await call(how, { bucket, share }).finally(() => again(known))
    notice(done)
  }
  const add = () => {
    const { kind, until, version } = values
    const person = kind === 'person' ? values.person.trim() : undefined
    const share = {
      version: source({ bucket, version }),
      with: `${kind === 'user' ? kind : 'role'}/${values.name.trim()}`,
      person,
      until,
    }
    return change('share', share, `The policy now names ${reader(share)}. It is not checked that this name exists.`)
  }
  const remove = async (it) => {
    // The next row takes this one's place, and its button would have the focus.
    document.getElementById('share-list').focus({ preventScroll: true })
    await change('unshare', it, `${it.version} is taken back from ${reader(it)}.`)
  }
  const takeBack = (it) =>
    button('Take back', () => attempt(values, () => remove(it)), {
      'aria-label': `Take back ${it.version} from ${reader(it)}`,
    })
  const columns = [
    { title: 'Version', value: (it) => it.version },
    { title: 'Shared with', value: reader },
    {
      title: 'Last day',
      value: (it) => it.until,
      show: (it) => [it.until, ' ', it.until < today && state('warn', 'ended')],
    },
    { title: 'Action', value: () => '', show: takeBack },
  ]
  return [
    heading('Share', 'Readers still need a label that covers this one.'),
    form(
      values,
      'Share it',
      add,
      field(values, 'version', 'Version', { choices: choices(all.value) }),
      field(values, 'kind', 'With', { choices: KINDS }),
      field(values, 'name', values.kind === 'user' ? 'User' : 'Role', { required: true }),
      values.kind === 'person' && field(values, 'person', 'Person', { required: true, placeholder: 'corp:ann' }),
      field(values, 'until', 'Until the end of (UTC)', { type: 'date', min: today, max: '9999-12-31', required: true }),
    ),
    h(
      'div',
      { class: 'stack spelling' },
      h('p', { role: 'status' }, doubt && [icon('warn'), ' ', doubt]),
      quiet('Names are not looked up. Readers see their exact name with: aws sts get-caller-identity'),
    ),
    section(
      'Shares',
      h('div', { id: 'share-list', tabindex: -1 }, table('shares', { columns, rows: shares, what: 'shares' })),
      quiet(
        `${others ? `The bucket’s policy has ${plural(others, 'other statement')}. These and` : 'Besides these,'} readers’ own policies may allow or deny access.`,
      ),
      shares.length + others > 0 &&
        h(
          'details',
          { class: 'stack' },
          h('summary', {}, 'The whole policy, and the command that sets it from policy.json'),
          h('pre', { class: 'text' }, h('code', {}, JSON.stringify(policy, null, 2))),
          command(`aws s3api put-bucket-policy --bucket ${bucket} --policy file://policy.json`),
        ),
    ),
    section(
      'For the training team',
      forTheTeam(
        shares.filter((it) => it.until >= today),
        endpoint,
      ),
    ),
  ]
}
