"""Filling in and submitting the forms of a page as a browser does, with Django's test client."""

from dataclasses import dataclass, field
from html.parser import HTMLParser
from urllib.parse import urljoin

from django.core.files.uploadedfile import SimpleUploadedFile
from django.test import Client as Browser


@dataclass
class HtmlForm:
    """The values that a form sends if nothing is typed, and its buttons' values by their labels."""

    action: str
    values: dict = field(default_factory=dict)
    names: set = field(default_factory=set)
    buttons: dict = field(default_factory=dict)


class FormReader(HTMLParser):
    """A parser that collects the POST forms of a page, except the one that logs out."""

    def __init__(self, html):
        super().__init__()
        self.forms, self._form, self._open, self._text = [], None, {}, ""
        self.feed(html)

    def handle_starttag(self, tag, attrs):
        given = dict(attrs)
        if tag == "form" and given.get("method") == "post" and "logout" not in given.get("action", ""):
            self._form = HtmlForm(given.get("action", ""))
            self.forms.append(self._form)
        elif self._form is not None:
            self._read_control(self._form, tag, given)

    def _read_control(self, form, tag, given):
        if tag in ("select", "textarea", "button"):
            self._open, self._text = given, ""
        if tag in ("input", "select", "textarea"):
            form.names.add(given.get("name"))
        if tag == "option" and self._open and ("selected" in given or self._open["name"] not in form.values):
            form.values[self._open["name"]] = [given["value"]]
        elif tag == "input" and given.get("type") in ("checkbox", "radio"):
            if "checked" in given:
                form.values.setdefault(given["name"], []).append(given.get("value", "on"))
        elif tag == "input" and given.get("type") != "file" and "name" in given:
            form.values.setdefault(given["name"], []).append(given.get("value", ""))

    def handle_data(self, data):
        self._text += data

    def handle_endtag(self, tag):
        if self._form is None:
            return
        if tag == "textarea":
            self._form.values[self._open["name"]] = [self._text.removeprefix("\n")]
        elif tag == "button" and self._open.get("type") != "button":
            value = {self._open["name"]: self._open.get("value", "")} if "name" in self._open else {}
            self._form.buttons.setdefault(" ".join(self._text.split()), value)
        elif tag == "form":
            self._form = None
        if tag in ("select", "textarea", "button"):
            self._open = {}


@dataclass
class Submission:
    """A filled-in form whose button is about to be pressed. Bytes are the content of a file."""

    browser: Browser
    url: str
    data: dict

    def send(self, **options):
        files = {x: SimpleUploadedFile("a.csv", y) for x, y in self.data.items() if isinstance(y, bytes)}
        return self.browser.post(self.url, self.data | files, **options)

    def continue_with(self, response, button="", **values):
        """Fill in the page with which this submission was answered."""
        return fill_in(self.browser, self.url, button, response, **values)


def fill_in(browser, url, button="", response=None, /, **values):
    """Fill in the page's first form that has a button whose label starts with `button`."""
    html = (response or browser.get(url)).text
    for form in FormReader(html).forms:
        for label, pressed in form.buttons.items():
            if label.startswith(button):
                assert values.keys() <= form.names, (values.keys() - form.names, form.names)
                return Submission(browser, urljoin(url, form.action), form.values | values | pressed)
    raise AssertionError(f"The page {url} has no button “{button}”: {html}")
