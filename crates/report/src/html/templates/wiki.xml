{% macro link() %}
{% if attachment %}<ac:link><ri:attachment ri:filename="{{ attachment }}"/></ac:link>{% endif %}
{% endmacro %}
<h2>Latest result: {{ verdict }}</h2>
<p><strong>{{ sentence }}</strong></p>
{% if known_failure %}<p>Note: {{ known_failure }}</p>{% endif %}
{% if report.description %}<p>{{ report.description }}</p>{% endif %}
{% for change in report.left_behind %}<p><strong>Not restored:</strong> {{ change }}</p>{% endfor %}
{% if report.headlines %}
<table><tbody>
{% for figure in report.headlines %}
<tr><th>{{ "Recovery time" if figure.label == "Outage" else figure.label }}</th><td>{{ figure.value }}</td><td>{% for limit in figure.limits %}<p>{{ limit.status }}: {{ limit.text }}</p>{% endfor %}</td></tr>
{% endfor %}
</tbody></table>
{% endif %}
<ul>
{% for case in (report.cases|selectattr("status", "ne", "pass")|list + report.cases|selectattr("status", "eq", "pass")|selectattr("kind", "eq", "check")|list)[:50] %}
<li><strong>{{ case.status }}</strong> {{ case.name }}: {{ case.summary }}</li>
{% endfor %}
</ul>
{% for line in repeat %}<p><code>{{ line }}</code></p>{% endfor %}
{% if attachment %}<p>The whole report: {{ link() }}</p>{% endif %}
<h2>Runs</h2>
<p>{{ signature }}.</p>
<table><tbody>
<tr><th>Began (UTC)</th><th>Target</th><th>Verdict</th><th>Outage</th><th>Data loss</th><th>Availability</th><th>Report</th></tr>
<tr><td>{{ report.began|date if report.began }}</td><td>{{ report.target }}</td><td>{{ verdict }}</td>{% for at in range(3) %}<td>{{ report.headlines[at].value if report.headlines }}</td>{% endfor %}<td>{{ link() }}</td></tr>
{{ rows|safe }}
</tbody></table>
