"""The console as an operator sees it: by roles, labels and text."""

from nodes import url


class Console:
    def __init__(self, page):
        self.page = page
        self.origin = None
        self.requests = []
        self.errors = []
        # Chromium logs every failed request. A test that provokes one adds a part of its message.
        self.expected_errors = []
        page.on("request", lambda request: self.requests.append(request))
        page.on("pageerror", lambda error: self.errors.append(error.stack or error.message))
        page.on("console", lambda message: message.type == "error" and self.errors.append(message.text))

    def open(self, node):
        self.origin = url(node)
        self.page.goto(self.origin)

    def follow(self, link):
        self.page.get_by_role("link", name=link, exact=True).first.click()

    def panel(self, title):
        return self.page.get_by_role("region", name=title)

    def rows(self, title, text=None):
        return self.panel(title).locator("tbody tr").filter(has_text=text)

    def problem(self, label, text):
        items = self.panel("Health").get_by_role("listitem")
        return items.filter(has=self.page.get_by_text(label, exact=True), has_text=text)

    def log_in(self, role, secret):
        self.page.get_by_role("banner").get_by_role("button", name="Log in").click()
        self.page.get_by_label("Role").fill(role)
        self.page.get_by_label("Password or token").fill(secret)
        self.page.keyboard.press("Enter")

    def await_polls(self, report):
        """Until a response that was requested after this call has been rendered."""
        for _ in range(2):
            self.page.wait_for_event("request", lambda request: f"/cluster/{report}" in request.url)
